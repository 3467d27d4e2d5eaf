#include "node/machine/handover.h"

#include <algorithm>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "node/machine/keyspace_groups.h"
#include "node/machine/mutants.h"

namespace capstan::node {

void Handover::follow_membership() {
  if (stage_ == Stage::kRemoved) return;
  if (cluster().was_removed(config_.self)) {
    stage_ = Stage::kRemoved;
    refusal_ = {Reason::kRemoved, "refused: " + config_.name +
                                      " was removed from the cluster and should be stopped. Not "
                                      "applied. Use another member."};
    return;
  }
  const ap::Engine* gossip = groups_.gossip();
  const bool leaves =
      gossip != nullptr ? gossip->members().must_leave() : cluster().is_leaving(config_.self);
  if (!leaves || stage_ == Stage::kLeaving) return;
  stage_ = Stage::kLeaving;
  refusal_ = {Reason::kShuttingDown, "refused: " + config_.name +
                                         " is leaving the cluster and no longer accepts writes in "
                                         "AP keyspaces. Not applied. Use another member."};
  trace(Level::kInfo, "handover", config_.name + " is handing over its keyspaces");
}

void Handover::tick(const KeyspaceGroups& keyspaces) {
  cp::Engine& log = *groups_.log();
  if (stage_ == Stage::kMember || !log.knows_keyspaces()) return;
  if (stage_ == Stage::kLeaving) {
    is_complete_ = mutants::handover_unfinished || leave_groups(keyspaces);
    if (!requests_.waits()) is_complete_ ? confirm(log) : resign(log);
    return;
  }
  for (const KeyspaceRule& rule : groups_.rules().all()) {
    if (ap::Engine* group = keyspaces.find(rule.epoch)) group->follow({}, {config_.self});
  }
}

bool Handover::leave_groups(const KeyspaceGroups& keyspaces) {
  // See MisroutedWrites::must_read_rules() for the second condition.
  bool done = !keyspaces.owes_conflicts() && groups_.log()->keeps_keyspaces();
  for (const KeyspaceRule& rule : groups_.rules().all()) {
    const bool owes_orphans = std::ranges::find(rule.without, config_.self) != rule.without.end();
    if (rule.fenced || rule.leaving || owes_orphans) {
      done = false;
    } else if (rule.mode == Mode::kAp && !rule.within && !rule.is_founding()) {
      ap::Engine* group = keyspaces.find(rule.epoch);
      if (group != nullptr) group->leave();
      done = done && group != nullptr && group->members().standing() == ap::Standing::kRemoved;
    }
  }
  return done;
}

void Handover::confirm(cp::Engine& log) {
  const cp::Config& members = log.raft().config();
  if (!members.is_member(config_.self) || members.was_removed(config_.self)) return;
  requests_.submit(log, MemberChangeRequest{.action = MemberChangeRequest::Action::kRemove,
                                            .member = config_.self,
                                            .confirmed = true});
}

void Handover::resign(cp::Engine& log) {
  const cp::Raft& raft = log.raft();
  if (!raft.established() || mutants::leaving_leader_stays) return;
  for (const MemberId voter : raft.config().voters) {
    const bool stays = !cluster().is_leaving(voter) && !cluster().was_removed(voter);
    const bool can_lead = !raft.is_witness(voter) && raft.connected(voter) &&
                          raft.standing_of(voter) == cp::Standing::kNormal;
    if (stays && can_lead) return requests_.submit(log, MoveLeaderRequest{voter});
  }
}

}  // namespace capstan::node
