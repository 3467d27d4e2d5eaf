#include "node/server/etcd_export.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>
#include <system_error>

#include "ap/replica/cell.h"
#include "ap/replica/user_rows.h"
#include "core/storage/memory_base.h"
#include "core/util/check.h"
#include "cp/state/state_machine.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "net/io/sha256.h"
#include "node/machine/stores.h"
#include "node/server/etcd_records.h"
#include "node/server/passwords.h"

namespace capstan::node {
namespace {

// The rows of Space::kMeta that an export needs (docs/formats-cp.md).
bool is_exported_meta_row(ByteView key) {
  return key == cp::StateMachine::kStateKey || key == "cp/keyspaces" || key.starts_with("cp/auth");
}

bool is_ap_auth_row(const Change& row) {
  return row.space == Space::kCell && ap::is_about_users(row.key) && row.value &&
         !ap::is_tombstone(*row.value);
}

// Converts the rows of a backup's CP store, which arrive in the order of their sub-databases.
class CpRowConverter {
 public:
  CpRowConverter(Mode mode, BoltWriter& file, OmissionSink omitted)
      : mode_(mode), file_(file), omitted_(std::move(omitted)) {}

  Status add(Epoch store, const Change& row) {
    if (store != kLogStore) {
      has_ap_users_ = has_ap_users_ || is_ap_auth_row(row);
      return {};
    }
    if (row.space < space_) return fail(ErrorCode::kCorrupt, "the backup's rows are out of order");
    space_ = row.space;
    const ByteView value = row.value ? ByteView(*row.value) : ByteView();
    if (row.space == Space::kMeta) {
      if (is_exported_meta_row(row.key)) meta_.put(row.space, row.key, value);
      return {};
    }
    EtcdDatabaseWriter& out = database();
    if (row.space == Space::kNow && is_element(row.key)) report_element(row.key);
    if (row.space == Space::kHistory) {
      const cp::ChangeView change = cp::decode_change(value);
      if (is_element(change.key) || !is_cp(change.key)) return {};
      out.add(EtcdChange{cp::read_history_key(row.key), change.key, change.head, change.value});
      ++summary_.changes;
    } else if (row.space == Space::kLease) {
      const LeaseGrantRequest lease = cp::Leases::read_row(row.key, value);
      out.add(EtcdLease{lease.id, lease.ttl, lease.ttl});
      ++summary_.leases;
    }
    return {};
  }

  EtcdExportSummary finish() {
    EtcdDatabaseWriter& out = database();
    cp::StoredAuth stored(meta_);
    stored.load();
    cp::AuthContents auth = stored.contents();
    bool locks_root_out = false;
    for (const auto& [name, user] : auth.users) {
      if (user.hash.empty() || is_supported_bcrypt_hash(user.hash)) continue;
      omitted_(Omission::kPassword, name);
      locks_root_out |= auth.enabled && name == kRoot;
    }
    if (locks_root_out) {
      omitted_(Omission::kAuth, kRoot);
      auth.enabled = false;
    }
    if (has_ap_users_) omitted_(Omission::kAuth, "(all users and roles of the AP cluster)");
    out.finish(summary_.compacted, auth);
    summary_.users = auth.users.size();
    summary_.roles = auth.roles.size();
    return summary_;
  }

 private:
  // The first call follows the last row of Space::kMeta.
  EtcdDatabaseWriter& database() {
    if (database_) return *database_;
    const cp::StateMachine machine(meta_, mode_);
    rules_ = machine.keyspaces().rules();
    summary_.revision = machine.revision();
    summary_.compacted = machine.facts().compacted;
    for (const KeyspaceRule& rule : rules_.all()) {
      // During a switch to AP mode, the AP store may already have writes.
      const bool has_orphans = machine.keyspaces().parked(rule) > 0;
      if (rule.mode == Mode::kAp || rule.leaving || has_orphans) {
        omitted_(Omission::kApKeyspace, rule.prefix);
      }
    }
    return database_.emplace(file_, summary_.revision);
  }

  // The CP store may have outdated or partly copied rows of an AP keyspace.
  bool is_cp(ByteView key) const { return rules_.of(key).mode == Mode::kCp; }

  // The expiry rows precede all collections (datatypes/element.h).
  void report_element(ByteView name) {
    if (is_expiry(name)) {
      const ByteView key = name.substr(expiry_set().size());
      if (is_element(key)) {
        retired_.emplace(key);
      } else if (is_cp(key)) {
        omitted_(Omission::kKeyTtl, key);
      }
      return;
    }
    const ByteView collection = collection_prefix(name);
    if (collection == last_collection_) return;
    last_collection_ = collection;
    if (!is_client_collection(collection) || retired_.erase(last_collection_) > 0) return;
    std::string key = collection_of(collection).key;
    if (key != last_key_ && is_cp(key)) omitted_(Omission::kCollection, key);
    last_key_ = std::move(key);
  }

  Mode mode_;
  BoltWriter& file_;
  OmissionSink omitted_;
  MemoryBase empty_;
  Table meta_{empty_};
  Space space_ = Space::kMeta;
  KeyspaceRules rules_;
  std::optional<EtcdDatabaseWriter> database_;
  std::set<std::string> retired_;  // deleted collections whose rows are still being reclaimed
  std::string last_collection_, last_key_;
  bool has_ap_users_ = false;
  EtcdExportSummary summary_;
};

}  // namespace

Result<EtcdExport> EtcdExport::plan(const std::string& backup_path, const OmissionSink& omitted) {
  std::error_code error;
  const std::filesystem::file_status source = std::filesystem::status(backup_path, error);
  if (exists(source) && !is_regular_file(source)) {
    return fail(ErrorCode::kIo, backup_path + " is not a regular file; expected a backup file");
  }
  // Rows are decoded only after their hash has been checked.
  Result<VerifiedBackup> backup = read_backup(backup_path, ProgressMeter("verifying"));
  if (!backup) return std::unexpected(backup.error());
  if (std::ranges::count(backup->manifest.stores, kLogStore, &BackupStore::id) == 0) {
    return fail(ErrorCode::kMismatch, "the backup " + backup_path +
                                          " has only AP data, which cannot be exported. Copy the "
                                          "keys with etcdctl make-mirror");
  }
  EtcdExport plan(backup_path, *std::move(backup));
  BoltWriter file([](ByteView) {});
  CpRowConverter converter(plan.manifest().mode, file, omitted);
  const Status read = plan.read_rows("checking", std::bind_front(&CpRowConverter::add, &converter));
  if (!read) return std::unexpected(read.error());
  plan.summary_ = converter.finish();
  plan.header_ = file.finish();
  return plan;
}

Status EtcdExport::write(const std::function<Status(ByteView)>& sink) const {
  net::Sha256 hash;
  Status written;
  const auto append = [&](ByteView bytes) {
    hash.add(bytes);
    if (written) written = sink(bytes);
  };
  append(header_);
  BoltWriter file(append);
  CpRowConverter converter(manifest().mode, file, [](Omission, ByteView) {});
  Status read = read_rows("exporting", [&](Epoch store, const Change& row) {
    return written ? converter.add(store, row) : written;
  });
  if (!read) return read;
  converter.finish();
  const std::string header = file.finish();
  CAPSTAN_ASSERT(header == header_);
  return written ? sink(hash.take()) : written;
}

Status EtcdExport::read_rows(const char* label, const BackupRowSink& sink) const {
  const Result<VerifiedBackup> again = read_backup(path_, ProgressMeter(label), sink);
  if (!again) return std::unexpected(again.error());
  if (again->sha256 == backup_.sha256) return {};
  return fail(ErrorCode::kCorrupt, path_ + " changed during the export");
}

}  // namespace capstan::node
