#include "ap/engine/voter_state.h"

#include <algorithm>
#include <string>
#include <utility>

#include "ap/engine/mutants.h"
#include "ap/replica/saved_state.h"
#include "core/util/check.h"
#include "core/util/fields.h"

namespace capstan::ap {

void VoterState::stored_fields(auto io) {
  io.flags(rebuilt_);
  io.list(settled_, kAsU64);
}

void VoterState::load(const Table& table) {
  const auto row = table.get(Space::kMeta, kVoterName);
  if (!row || mutants::rebuild_forgotten) return;
  Reader in(*row);
  stored_fields(Fields(in));
  CAPSTAN_ASSERT(in.done());
}

void VoterState::store(Replica& replica) {
  if (!changed_ || replica.cluster_version() < ClusterVersion::k3) return;
  changed_ = false;
  std::string row;
  stored_fields(Fields(row));
  replica.note_voter_state(row);
}

void VoterState::mark_restored(Table& table) {
  VoterState state;
  state.set_rebuilt(!mutants::restored_replica_votes);
  std::string row;
  state.stored_fields(Fields(row));
  table.put(Space::kMeta, kVoterName, row);
}

void VoterState::set_rebuilt(bool rebuilt) {
  if (mutants::rebuilt_replica_votes) return;
  changed_ |= std::exchange(rebuilt_, rebuilt) != rebuilt;
}

std::size_t VoterState::unsettled_removals(const Group& group) const {
  if (mutants::removal_shrinks_quorum) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(group.all(), [&](const GroupMember& each) {
    return each.standing == Standing::kRemoved && !settled_.contains(each.member.id);
  }));
}

void VoterState::settle_removals(const Group& group) {
  for (const GroupMember& each : group.all()) {
    if (each.standing == Standing::kRemoved) changed_ |= settled_.insert(each.member.id).second;
  }
}

}  // namespace capstan::ap
