#include "tests/sim/fault_model.h"

#include <algorithm>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "cp/engine/engine.h"

namespace capstan::sim {
namespace {

bool log_is_synced(const node::Machine& machine) {
  const Disk& disk = machine.groups().find(kRaftGroup)->store->disk();
  return static_cast<const FakeDisk&>(disk).in_flight() == 0;
}

}  // namespace

FaultModel::FaultModel(const Options& options, const Nodes& nodes, const MemberChanges& members)
    : options_(options), nodes_(nodes), members_(members), has_log_(options.mode == Mode::kCp) {
  for (int node = 0; node < options.nodes; ++node) joined_.insert(nodes.at(node).id());
  if (has_log_) committed_.config.voters.assign(joined_.begin(), joined_.end());
}

void FaultModel::turned(int number) {
  const SimNode& node = nodes_.at(number);
  const node::Machine& machine = *node.machine();
  if (!joined_.contains(node.id()) && machine.ready()) joined_.insert(node.id());
  if (!has_log_) {
    const ap::LogFounder& founder = machine.ap_engine()->members().group().log_founder();
    has_log_ = founder.stage != ap::LogFounder::Stage::kWanted;
    if (has_log_) {
      committed_.config.voters =
          founder.voters.empty() ? std::vector{founder.member} : founder.voters;
    }
  }
  if (machine.log() != nullptr) {
    const cp::Raft& raft = machine.log()->raft();
    if (raft.config_index() > committed_.index) {
      Latest& slot = raft.config_index() <= raft.commit() ? committed_ : uncommitted_[number];
      slot = {raft.config_index(), raft.config()};
    }
    if (options_.backup) note_marks(node, raft);
    if (options_.restored && options_.mode == Mode::kCp) note_formation(raft);
  }
  const auto damage = damaged_.find(node.id());
  if (damage != damaged_.end() && is_repaired(node, damage->second)) damaged_.erase(damage);
}

// A restored majority can form without the other members, which then lack its writes.
void FaultModel::note_formation(const cp::Raft& raft) {
  if (raft.standing() != cp::Standing::kNormal || std::exchange(has_formed_, true)) return;
  for (int node = 0; node < options_.nodes; ++node) damaged_.try_emplace(nodes_.at(node).id());
}

void FaultModel::note_marks(const SimNode& node, const cp::Raft& raft) {
  const cp::DiskMark own = raft.hello_to(node.id()).own;
  if (own.start != 0) lives_.emplace(own.nonce, node.life());
  if (is_damaged(node.number()) || !log_is_synced(*node.machine())) return;
  for (const auto& peer : nodes_) {
    const auto life = lives_.find(raft.hard_state().marks.of(peer->id()).nonce);
    if (life != lives_.end()) seen_lives_[node.id()][peer->id()] = life->second;
  }
}

bool FaultModel::is_repaired(const SimNode& node, const Damage& damage) const {
  if (!has_log_) return true;
  const cp::Engine* log = node.machine()->log();
  return log != nullptr && log->raft().standing() == cp::Standing::kNormal &&
         log->raft().hard_state().life != damage.old_life && log_is_synced(*node.machine());
}

void FaultModel::damaged(int node, Damage damage) {
  const MemberId id = nodes_.at(node).id();
  // Further damage can leave a restored Raft log as it is.
  const auto before = damaged_.find(id);
  if (before != damaged_.end() && !damage.old_life) damage.old_life = before->second.old_life;
  damaged_[id] = damage;
  seen_lives_.erase(id);
}

std::vector<std::vector<MemberId>> FaultModel::voter_sets() const {
  std::vector<std::vector<MemberId>> sets{committed_.config.voters, committed_.config.outgoing};
  for (const auto& [node, latest] : uncommitted_) {
    if (latest.index <= committed_.index) continue;
    sets.push_back(latest.config.voters);
    sets.push_back(latest.config.outgoing);
  }
  if (options_.mode == Mode::kAp) {
    std::vector<MemberId>& listed = sets.emplace_back();
    for (const auto& node : nodes_) {
      if (members_.is_member(node->number()) && joined_.contains(node->id())) {
        listed.push_back(node->id());
      }
    }
  }
  std::erase_if(sets, [](const auto& voters) { return voters.empty(); });
  return sets;
}

std::set<MemberId> FaultModel::damaged_members(bool trusts_replaced) const {
  std::set<MemberId> ids;
  for (const auto& node : nodes_) {
    const auto found = damaged_.find(node->id());
    if (found == damaged_.end() || (trusts_replaced && found->second.replaced)) continue;
    if (members_.is_member(node->number()) || committed_.config.is_voter(node->id())) {
      ids.insert(node->id());
    }
  }
  return ids;
}

bool FaultModel::is_rolled_back(int node) const {
  const auto found = damaged_.find(nodes_.at(node).id());
  return found != damaged_.end() && found->second.old_life.has_value();
}

bool FaultModel::any_damaged() const { return !damaged_members(false).empty(); }

// A damaged learner counts too, because it can become a voter.
bool FaultModel::tolerates(const std::set<MemberId>& damaged, MemberId leaving) const {
  const auto is_intact = [&](MemberId voter) {
    return !damaged.contains(voter) && voter != leaving && !members_.may_leave(voter);
  };
  return damaged.empty() || std::ranges::all_of(voter_sets(), [&](const auto& voters) {
           return std::ranges::count_if(voters, is_intact) > std::ssize(damaged);
         });
}

bool FaultModel::may_damage(int node, bool replaces) const {
  const MemberId id = nodes_.at(node).id();
  if (!members_.is_member(node)) return false;
  if (options_.witness && !committed_.config.is_witness(id) &&
      (node != options_.nodes - 1 || committed_.index)) {
    return false;
  }
  std::set<MemberId> damaged = damaged_members(replaces);
  damaged.insert(id);
  return tolerates(damaged, {});
}

bool FaultModel::may_remove(int node) const {
  return tolerates(damaged_members(false), nodes_.at(node).id());
}

bool FaultModel::detects_rollback(int node, std::uint64_t life) const {
  const MemberId id = nodes_.at(node).id();
  const auto has_seen_newer = [&](MemberId voter) {
    if (voter == id) return true;
    const auto seen = seen_lives_.find(voter);
    return seen != seen_lives_.end() && seen->second.contains(id) && seen->second.at(id) > life;
  };
  return std::ranges::all_of(voter_sets(), [&](const auto& voters) {
    return std::ranges::all_of(voters, has_seen_newer);
  });
}

bool FaultModel::has_staying_peer(int node) const {
  return std::ranges::any_of(nodes_, [&](const auto& peer) {
    return peer->number() != node && members_.is_member(peer->number()) &&
           joined_.contains(peer->id()) && !members_.may_leave(peer->id());
  });
}

}  // namespace capstan::sim
