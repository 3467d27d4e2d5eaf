#include "node/server/offline_backup.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <iterator>
#include <utility>
#include <vector>

#include "ap/replica/replica.h"
#include "ap/replica/row_view.h"
#include "ap/wire/group.h"
#include "cp/engine/records.h"
#include "cp/state/state_machine.h"
#include "datatypes/element.h"
#include "engine/catalog.h"
#include "net/script/interpreter.h"
#include "node/config/exit_codes.h"
#include "node/lifecycle/lifecycle_formats.h"
#include "node/machine/orphan_report.h"
#include "node/machine/stores.h"
#include "node/server/recovered.h"
#include "node/server/store_repair.h"
#include "node/startup/node_files.h"
#include "node/startup/state_file.h"

namespace capstan::node {
namespace {

std::function<void(const Error&)> exit_on_read_error(std::string path) {
  return [path = std::move(path)](const Error& error) {
    std::fprintf(stderr, "capstan: %s cannot be read: %s\n", path.c_str(), error.context.c_str());
    std::_Exit(kExitNo);
  };
}

// Returns false if the entry cannot be decoded.
bool replay_offline(const cp::Entry& entry, cp::StateMachine& machine,
                    cp::StateMachine::Position& position) {
  position.applied = entry.id();
  if (!cp::is_readable(entry)) return false;
  if (entry.bytes() == 0) return true;
  if (entry.kind == cp::EntryKind::kConfig) {
    position.config = cp::decode_config(*entry.data).value_or(position.config);
    machine.apply(position.config);
    return true;
  }
  for (Reader in(*entry.data); !in.done();) {
    if (machine.apply(in.bytes(), entry.term).undecodable) return false;
  }
  return true;
}

ap::ReplicaOptions offline_replica(MemberId member, const DataDir& data) {
  ap::ReplicaOptions options;
  options.member = member;
  options.node = data.identity.node;
  options.incarnation = data.identity.incarnation;
  return options;
}

std::vector<std::string> orphaned_store_warnings(const std::string& data_dir) {
  std::vector<std::string> warnings;
  std::error_code error;
  for (std::filesystem::directory_iterator at(data_dir + "/orphaned", error), end;
       !error && at != end; at.increment(error)) {
    warnings.push_back(at->path().string() +
                       " may hold AP writes, and is not included. Keep it, and restore it "
                       "separately with --mode=ap --from-data-dir.");
  }
  return warnings;
}

}  // namespace

std::string store_directory(const std::string& root, const BackupManifest& manifest, GroupId id) {
  return id == manifest.default_store() ? root : root + "/keyspaces/" + std::to_string(id.value);
}

Result<NodeSnapshot> OfflineBackup::snapshot() {
  const std::vector<std::string> omitted = orphaned_store_warnings(path_);
  const auto failed = [&](Error error) {
    for (const std::string& warning : omitted) error.context += "\nWARNING: " + warning;
    return std::unexpected(std::move(error));
  };
  Result<std::unique_ptr<Directory>> root = open_directory(path_, false);
  if (!root) return fail(ErrorCode::kIo, "cannot open the data directory: " + root.error().context);
  Result<Identity> identity = load_identity(**root);
  if (!identity && identity.error().code == ErrorCode::kNotFound) {
    return failed(
        {ErrorCode::kIo, path_ + " is not a data directory: " + identity.error().context});
  }
  if (!identity) return failed({ErrorCode::kIo, path_ + ": " + identity.error().context});
  identity_ = *std::move(identity);
  snapshot_.manifest = {
      .cluster = identity_.cluster, .mode = identity_.mode, .member = identity_.name};
  snapshot_.note_cluster_version(identity_.cluster_version);
  rules_ = KeyspaceRules(identity_.mode);
  uses_raft_ = identity_.mode == Mode::kCp;
  Status added = uses_raft_ ? Status() : add_ap_store(rules_.own());
  if (added) added = add_cp_store();
  if (added) added = add_keyspaces();
  if (!added) return failed(added.error());
  std::ranges::copy(omitted, std::back_inserter(snapshot_.manifest.warnings));
  return std::move(snapshot_);
}

std::string OfflineBackup::founding_id() const {
  const SavedBytes saved = open_state_file(path_, kLifecycleFile, identity_.node);
  const auto record = saved.bytes ? decode_lifecycle_record(*saved.bytes) : std::nullopt;
  if (!record || !record->founding || record->founding->id == 0) return "";
  return id_text(ClusterId{record->founding->id});
}

void OfflineBackup::warn(GroupId id, const std::string& text) {
  if (purpose_ == Purpose::kImport && id == kRaftGroup) return;
  snapshot_.manifest.warnings.push_back(directory(id) + " " + text);
}

// Returns null if the store does not exist.
Result<DataDir*> OfflineBackup::open(GroupId id) {
  DataDirOptions options;
  options.path = directory(id);
  const Result<bool> exists = has_identity(options.path);
  if (!exists) return std::unexpected(exists.error());
  if (!*exists) return nullptr;
  options.want = {group_mode(id),   identity_.cluster,   identity_.name, "",
                  identity_.member, identity_.token_hash};
  options.segment_bytes = kWalSegmentBytesKeyspace;
  options.salvages = true;
  Result<DataDir> data = open_data_dir(options);
  if (!data && data.error().code == ErrorCode::kBusy) {
    return fail(ErrorCode::kIo, "the data directory " + options.path +
                                    " is in use by another process; stop it first");
  }
  if (!data) return fail(ErrorCode::kIo, options.path + ": " + data.error().context);
  if (const auto& gap = data->log.impaired) {
    warn(id, "has a corrupted WAL, so recent writes may be missing (" + gap->why + ").");
  }
  if (is_rebuilding(options.path)) warn(id, "was being rebuilt and may be incomplete.");
  return &stores_.emplace_back(*std::move(data));
}

Status OfflineBackup::add(BackupStore store, Table& table, Revision revision) {
  auto rows = table.snapshot();
  if (!rows) return std::unexpected(rows.error());
  store.keys += collections(table);
  snapshot_.note_revision(store.id, revision);
  snapshot_.add(std::move(store), *std::move(rows));
  return {};
}

Status OfflineBackup::add_cp_store() {
  const auto absent = [this]() -> Status {
    if (identity_.mode == Mode::kCp) return fail(ErrorCode::kNotFound, path_ + " holds no data");
    if (uses_raft_) warn(kRaftGroup, "is missing or empty, so no keyspace is restored.");
    return {};
  };
  const Result<DataDir*> data = open(kRaftGroup);
  if (!data) return std::unexpected(data.error());
  if (*data == nullptr) return absent();
  Table table(*(*data)->base, exit_on_read_error(directory(kRaftGroup)));
  if (Status ready = net::script::reserve_interpreter(); !ready) return ready;
  cp::StateMachine machine(table, identity_.mode, net::script::interpret);
  cp::StateMachine::Position position = machine.load();
  const cp::Replayed log = cp::replay(recovered_from(**data), position.applied, position.config);
  if (log.state.impaired || log.state.hard.standing == cp::Standing::kImpaired) {
    warn(kRaftGroup, "had lost Raft entries and had not caught up.");
  }
  for (const cp::Entry& entry : log.state.entries) {
    if (entry.index <= position.applied.index) continue;
    if (!replay_offline(entry, machine, position)) {
      return fail(ErrorCode::kMismatch, "this version cannot decode Raft entry " +
                                            std::to_string(entry.index.value) + " in " + path_);
    }
    ++replayed_entries_;
  }
  if (position.config.is_witness(identity_.member)) {
    return fail(ErrorCode::kMismatch, path_ +
                                          " belongs to a witness, which holds no data; use the "
                                          "directory of a data member");
  }
  if (!position.applied.index) return absent();
  rules_ = machine.keyspaces().rules();
  snapshot_.describe(rules_);
  for (const KeyspaceRule& rule : rules_.all()) {
    if (rule.mode != Mode::kCp || purpose_ == Purpose::kImport) continue;
    if (Status added = add_orphans(machine, rule, position.applied.term); !added) return added;
  }
  last_epoch_ = machine.keyspaces().last_epoch();
  // The first configuration comes from the flags and may not be stored yet.
  if (position.config.voters.empty()) position.config.voters = {identity_.member};
  machine.save(position);
  snapshot_.manifest.applied = position.applied;
  return add({kRaftGroup, "", machine.facts().keys}, table, machine.revision());
}

Status OfflineBackup::add_orphans(cp::StateMachine& machine, const KeyspaceRule& rule, Term term) {
  const auto own = std::ranges::count(rule.without, identity_.member);
  if (std::ssize(rule.without) > own) {
    warn(kRaftGroup,
         "lacks the orphans of \"" + rule.prefix +
             "\" that another excluded member has not reported. Keep its data directory.");
  }
  if (own == 0) return {};
  const GroupId ended = ap_group(rule.proof.from);
  const bool is_open = ended == snapshot_.manifest.default_store();
  const Result<DataDir*> data = is_open ? &stores_.front() : open(ended);
  if (!data) return std::unexpected(data.error());
  if (*data == nullptr) return {};
  Table table(*(*data)->base, exit_on_read_error(directory(ended)));
  ap::Replica replica(offline_replica(identity_.member, **data), table);
  replica.recover_offline(is_open ? default_wal_ : recovered_from(**data));
  if (replica.keeps_back()) warn(ended, "was being repaired, so orphans may be missing.");
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  OrphanReport report(identity_.member, now / std::chrono::microseconds(1),
                      identity_.cluster_version);
  ap::RowView rows(table);
  for (bool last = false; !last;) {
    const KeyspaceStep step = report.next(
        machine.keyspaces(), rule, {table, rows.table(), replica.vector(), replica.actor().node});
    last = step.last;
    if (const auto no = machine.apply(cp::encode_command({}, "", step), term).refusal) {
      return fail(ErrorCode::kMismatch,
                  "cannot restore the orphans in " + directory(ended) + ": " + no->detail);
    }
  }
  return {};
}

Status OfflineBackup::add_ap_store(const KeyspaceRule& rule) {
  const GroupId id = ap_group(rule.ap_epoch());
  const Result<DataDir*> data = open(id);
  if (!data) return std::unexpected(data.error());
  if (*data == nullptr) return {};
  Table table(*(*data)->base, exit_on_read_error(directory(id)));
  ap::Replica replica(offline_replica(identity_.member, **data), table);
  // An initial snapshot is valid only once its state row has been written.
  bool unfinished = false;
  if (!table.get(Space::kMeta, ap::kStateName)) {
    ap::RowView(table).table().scan(Space::kCell, {}, {}, [&unfinished](ByteView, ByteView) {
      unfinished = true;
      return false;
    });
  }
  Recovered wal = recovered_from(**data);
  replica.recover_offline(wal);
  if (id == snapshot_.manifest.default_store()) default_wal_ = std::move(wal);
  const bool awaits_rows = (rule.leaving || !rule.handed_over) && replica.vector().empty();
  if (id != snapshot_.manifest.default_store() && (unfinished || awaits_rows)) return {};

  Reader in(replica.group());
  const ap::Group group = replica.group().empty() ? ap::Group() : ap::read_group(in);
  uses_raft_ = uses_raft_ || group.log_founder().stage == ap::LogFounder::Stage::kInUse;
  const ap::GroupMember* self = group.find(identity_.member);
  if (replica.filling() || replica.keeps_back() || !replica.whole() ||
      (self != nullptr && self->standing == ap::Standing::kJoining)) {
    warn(id, "had not finished syncing with its peers and may be incomplete.");
  }
  replica.save();
  return add({id, rule.prefix, replica.keys()}, table, replica.revision());
}

Status OfflineBackup::add_keyspaces() {
  for (const KeyspaceRule& rule : rules_.all()) {
    if (purpose_ == Purpose::kImport && rule.mode == Mode::kCp && !rule.within &&
        rule.proof.from > Epoch{1}) {
      const KeyspaceRule ended{
          .prefix = rule.prefix, .mode = Mode::kAp, .epoch = rule.proof.from, .handed_over = true};
      if (Status added = add_ap_store(ended); !added) return added;
    }
    if (may_be_cleared(rule)) {
      warn(kRaftGroup, "ends during the switch of " + called(rule) +
                           ". Its keys may be missing if the other members completed the switch.");
    }
    if (!has_own_ap_store(rule)) continue;
    if (Status added = add_ap_store(rule); !added) return added;
  }
  std::error_code error;
  for (std::filesystem::directory_iterator entry(path_ + "/keyspaces", error), end;
       !error && entry != end; entry.increment(error)) {
    const std::string name = entry->path().filename();
    GroupId id;
    std::from_chars(name.data(), name.data() + name.size(), id.value);
    if (id > ap_group(last_epoch_) && name == std::to_string(id.value)) {
      warn(id, "is not restored, because the Raft log does not list its keyspace.");
    }
  }
  return {};
}

}  // namespace capstan::node
