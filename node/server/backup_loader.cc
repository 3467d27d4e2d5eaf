#include "node/server/backup_loader.h"

#include <algorithm>
#include <utility>

#include "ap/engine/voter_state.h"
#include "ap/replica/refill.h"
#include "ap/replica/saved_state.h"
#include "ap/wire/group.h"
#include "cp/engine/records.h"
#include "cp/state/state_machine.h"
#include "node/machine/stores.h"

namespace capstan::node {
namespace {

constexpr std::size_t kRestoreBatchBytes = std::size_t{8} << 20;
// Real node IDs are odd, so no member takes itself for the founder and bootstraps Raft again.
constexpr NodeId kRestoredLogFounder{2};

// The configured members, provisional writes, WAL gap and partition intervals
// (ap/replica/saved_state.cc).
bool describes_old_members(const Change& row) {
  return row.space == Space::kMeta && (row.key == "ap.f" || row.key == "ap.p" ||
                                       row.key == ap::kGapName || row.key.starts_with("ap.e"));
}

void adapt_ap_state(Table& table, std::uint64_t revision_bump) {
  ap::SavedState state = ap::decode_state(table.get(Space::kMeta, ap::kStateName).value_or(""));
  // No more writes of the old cluster can arrive, so an interrupted sync counts as finished.
  for (const auto& [bucket, vector] : state.ahead) state.vector.join(vector);
  state.ahead = {};
  state.trimmed = state.vector;
  state.exposed = {};
  state.exposed_from = {};
  state.sound = {};
  state.revision.value += revision_bump;
  table.put(Space::kMeta, ap::kStateName, ap::encode_state(state));
  ap::VoterState::mark_restored(table);
  if (const auto stored = table.get(Space::kMeta, ap::kRefillName)) {
    ap::RefillState rebuild = ap::decode_refill(*stored);
    rebuild.filling = false;
    rebuild.from = 0;  // a position in the old WAL, below which recovery skips records
    table.put(Space::kMeta, ap::kRefillName, ap::encode_refill(rebuild));
  }
}

void replace_ap_members(Table& table, const std::vector<Member>& members, bool has_raft_log) {
  ap::Group group;
  for (const Member& member : members) group.merge(ap::GroupMember{.member = member});
  if (has_raft_log) {
    group.merge(ap::LogFounder{.stage = ap::LogFounder::Stage::kInUse,
                               .round = 1,
                               .member = members.front().id,
                               .disk = kRestoredLogFounder});
  }
  table.put(Space::kMeta, ap::kGroupName, ap::encode_group(group));
}

}  // namespace

Status BackupLoader::add(GroupId store, Change row) {
  if (!stores_.contains(store)) return fail(ErrorCode::kMalformed, "it has an unexpected store");
  if (describes_old_members(row)) return {};
  if (store != batch_store_ || batch_bytes_ >= kRestoreBatchBytes) {
    if (Status flushed = flush(); !flushed) return flushed;
  }
  batch_store_ = store;
  batch_bytes_ += sizeof row + row.key.size() + (row.value ? row.value->size() : 0);
  batch_.push_back(std::move(row));
  return {};
}

Status BackupLoader::flush() {
  if (batch_.empty()) return {};
  std::ranges::stable_sort(batch_, {}, &Change::space);
  batch_bytes_ = 0;
  Base& base = *stores_.at(batch_store_);
  base.let_go();
  return base.commit(std::exchange(batch_, {}));
}

BackupLoader::Loaded BackupLoader::adapt_cp(Table& table, const std::vector<Member>& members,
                                            std::uint64_t bump) const {
  cp::StateMachine machine(table, mode_);
  Loaded loaded{machine.load().applied};
  for (const MemberAlarm& alarm : machine.alarms().list({}, AlarmType::kNone).alarms) {
    machine.clear(alarm);
  }
  for (const KeyspaceRule& rule : machine.keyspaces().rules().all()) {
    if (rule.mode == Mode::kAp && !rule.within && !stores_.contains(rule.group())) {
      loaded.left_out.push_back(rule.prefix);
    }
  }
  cp::Config config;
  config.members = members;
  for (const Member& member : members) config.voters.push_back(member.id);
  std::vector<Epoch> ap_stores;
  for (const auto& [id, base] : stores_) {
    if (id != kRaftGroup) ap_stores.push_back(creation_epoch(id));
  }
  machine.begin_keyspaces_anew(config.voters, ap_stores);
  if (bump > 0) machine.bump_revision(bump);
  machine.save({loaded.applied, config});
  return loaded;
}

Result<BackupLoader::Loaded> BackupLoader::finish(std::vector<Member> members,
                                                  std::uint64_t revision_bump) {
  if (Status flushed = flush(); !flushed) return std::unexpected(flushed.error());
  std::ranges::sort(members, {}, &Member::id);
  Loaded loaded;
  for (const auto& [id, base] : stores_) {
    Table table(*base);
    if (id == kRaftGroup) {
      loaded = adapt_cp(table, members, revision_bump);
    } else {
      adapt_ap_state(table, revision_bump);
      replace_ap_members(table, members, id == GroupId{1} && stores_.contains(kRaftGroup));
    }
    if (Status saved = base->commit(*table.freeze()); !saved) return std::unexpected(saved.error());
  }
  return loaded;
}

std::vector<Record> restored_wal(cp::EntryId applied, MemberId self, NodeId node) {
  return cp::restored_records(applied, self, node);
}

}  // namespace capstan::node
