#include "tests/sim/member_changes.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"
#include "cp/engine/engine.h"
#include "tests/sim/fault_model.h"

namespace capstan::sim {

using MemberAction = MemberChangeRequest::Action;

MemberChanges::MemberChanges(World& world, const Options& options, Counters& counters, Nodes& nodes,
                             SimNet& net, FaultLog& log, const FaultModel& model)
    : world_(world),
      counters_(counters),
      nodes_(nodes),
      net_(net),
      log_(log),
      model_(model),
      ap_(options.mode == Mode::kAp),
      witnesses_(options.witness),
      keyspaces_(options.keyspaces) {
  for (int i = options.nodes; i < static_cast<int>(nodes.size()); ++i) out_.insert(i);
}

bool MemberChanges::absent(int node) const {
  return out_.contains(node) && !nodes_.at(node).running();
}

bool MemberChanges::is_member(int node) const {
  const auto added = added_in_life_.find(node);
  return !out_.contains(node) &&
         (added == added_in_life_.end() || added->second != nodes_.at(node).life());
}

void MemberChanges::strike() {
  if (world_.rng.faults.chance(0.1)) return move();
  if (ap_ && world_.rng.faults.chance(0.04)) return remove_each_other();
  switch (world_.rng.faults.below(ap_ ? 4 : 5)) {
    case 0:
    case 1:
      return add();
    case 2:
    case 3:
      return remove();
    default:
      return promote();
  }
}

bool MemberChanges::ask(MemberChangeRequest request,
                        std::move_only_function<void(const Reply&)> then, int at) {
  SimNode& node = nodes_.at(at < 0 ? pick() : at);
  if (!node.running()) return false;
  ++open_;
  auto settled = std::make_shared<bool>(false);
  const std::string what = node.name() + " is asked to " +
                           (request.action == MemberAction::kAdd      ? "add "
                            : request.action == MemberAction::kRemove ? "remove "
                            : request.action == MemberAction::kUpdate ? "move "
                                                                      : "promote ") +
                           id_text(request.member);
  world_.note(Kind::kText, 0, 0, 0, what);
  auto settle = [this, settled, what,
                 t = std::make_shared<decltype(then)>(std::move(then))](const Reply& reply) {
    if (std::exchange(*settled, true)) return;
    --open_;
    world_.note(Kind::kText, static_cast<std::uint64_t>(reply.outcome), 0, 0,
                what + ": " + reply.detail);
    (*t)(reply);
  };
  world_.after(kAnswerWait, [settle] {  // its node died, or never said
    Reply lost;
    lost.outcome = Outcome::kUnknown;
    settle(lost);
  });
  Request body;
  // Most faults end within the grace period of a removal. A short timeout shortens that period.
  const bool unreachable = std::ranges::any_of(nodes_, [&](const auto& other) {
    return other->id() == request.member && other.get() != &node &&
           !net_.linked(node.number(), other->number());
  });
  if (request.action == MemberAction::kRemove && unreachable && world_.rng.faults.chance(0.6)) {
    body.timeout = 200 * kMillisecond;
  }
  body.body = std::move(request);
  node.submit(std::move(body), [settle](const Reply& reply) { settle(reply); });
  return true;
}

void MemberChanges::add() {
  if (out_.empty()) return;
  const int number =
      *std::next(out_.begin(), static_cast<std::ptrdiff_t>(world_.rng.faults.below(out_.size())));
  out_.erase(number);
  SimNode& machine = nodes_.at(number);
  if (machine.running()) machine.crash(false);
  // Its writes of before and those to come would have the same names.
  lost_ = lost_ || machine.life() > 0;
  net_.renewed(number);
  machine.renew();
  machine.new_address.clear();
  added_in_life_[number] = machine.life();
  log_.end(number, Effect::kRemoval);
  log_.note(number, Effect::kNewDisk);
  log_.begin(number, Effect::kFilling);
  MemberChangeRequest request{.action = MemberAction::kAdd, .member = machine.id()};
  request.peer = machine.name() + ":2380";
  if (!ap_) {
    request.learner = world_.rng.faults.chance(0.3);
    request.witness = witnesses_ && world_.rng.faults.chance(0.5);
  }
  const Micros later = world_.rng.faults.between(0, ap_ ? 200 * kMillisecond : kSecond);
  const bool asked = ask(request, [this, &machine, number, later](const Reply& reply) {
    if (reply.outcome == Outcome::kFailed) {
      out_.insert(number);
      return;
    }
    added_ = true;
    counters_.add(reply.outcome == Outcome::kOk ? "member added" : "member added, or not");
    world_.after(later, [this, &machine, life = machine.life()] {
      if (machine.running() || machine.life() != life) return;
      if (ap_ && life == added_in_life_[machine.number()]) copy_base(machine);
      machine.start();
    });
  });
  if (!asked) out_.insert(number);
}

// Half of them, of any member that is there.
void MemberChanges::copy_base(SimNode& to) {
  const std::uint64_t draw = to.id().value;
  const SimNode& from = *nodes_[draw / 2 % nodes_.size()];
  if (draw % 2 == 0 && from.running()) to.begin_like(from);
}

void MemberChanges::remove() {
  const int number = pick();
  if (out_.contains(number) || !model_.may_remove(number)) return;
  // In AP nobody stops two sides of a cut from removing each other: it is the same somebody here,
  // who leaves two.
  if (ap_ && nodes_.size() <= out_.size() + static_cast<std::size_t>(open_) + 2) return;
  SimNode& node = nodes_.at(number);
  if (node.running() && !node.stopping() && world_.rng.faults.chance(0.1)) {
    counters_.add("member stopped for its removal");
    node.crash(false);
    world_.after(2 * kSecond, [this, &node, life = node.life(), id = node.id()] {
      if (!settled_ && !node.running() && node.life() == life && node.id() == id) node.start();
    });
  } else if (keyspaces_ && !net_.drop && world_.rng.faults.chance(0.6)) {
    return remove_with_backlog(number);
  }
  remove(number, pick());
}

// The member's keyspaces replicate nothing before and during its removal. This stands for a large
// backlog, which the few simulated keys never build up.
void MemberChanges::remove_with_backlog(int number) {
  net_.drop = [number](int from, int, const node::PeerMessage& message) {
    const auto* gossip = std::get_if<ap::Message>(&message);
    return from == number && gossip != nullptr && gossip->epoch > Epoch{1};
  };
  ++open_;
  world_.after(kBacklogTime, [this, number] {
    if (!out_.contains(number)) remove(number, pick());
  });
  world_.after(kSecond, [this] {
    net_.drop = nullptr;
    --open_;
  });
}

void MemberChanges::remove(int number, int at) {
  SimNode& node = nodes_.at(number);
  const MemberId id = node.id();
  if (!model_.may_remove(number)) return;
  const auto answered = [this, &node, id](const Reply& reply) {
    if (reply.outcome == Outcome::kFailed && may_leave(id)) leaving_.erase(leaving_.find(id));
    removed_ = removed_ || reply.outcome != Outcome::kFailed;
    if (reply.detail.contains("remains a member")) counters_.add("removal cancelled");
    if (reply.outcome == Outcome::kUnknown) {
      counters_.add("member removed, or not");
      if (ap_) lost_ = skipped_handover_ = true;
      if (!ap_) undecided_.insert(id);
    }
    if (reply.outcome != Outcome::kOk) return;
    if (!reply.detail.empty()) lost_ = skipped_handover_ = true;
    counters_.add(reply.detail.empty() ? "member removed" : "member removed that was away");
    // Asked twice, it may be somebody new by now.
    if (node.id() != id) return;
    out_.insert(node.number());
    if (!reply.detail.empty() || world_.rng.faults.chance(0.5)) return;
    world_.after(0, [&node, id] {  // the operator may destroy it at once
      if (node.id() == id && node.running()) node.crash(true);
    });
  };
  if (!ask({.action = MemberAction::kRemove, .member = id}, answered, at)) return;
  leaving_.insert(id);
  log_.begin(number, Effect::kRemoval);
}

// Every member is asked at the same moment to remove itself.
void MemberChanges::remove_each_other() {
  if (open_ > 0 || model_.any_damaged()) return;
  for (const auto& node : nodes_) {
    // The last member would have no peer to rebuild it.
    const bool fills = log_.is_open(node->number(), Effect::kFilling);
    if (is_member(node->number()) && (fills || (node->running() && node->refills()))) return;
    if (node->running() && node->machine()->versions().active < ClusterVersion::k2) return;
  }
  for (const auto& node : nodes_) {
    if (!out_.contains(node->number())) remove(node->number(), node->number());
  }
}

// A member restarts at a new address, with or without `members update`.
void MemberChanges::move() {
  SimNode& node = nodes_.at(pick());
  if (out_.contains(node.number()) || !node.running() || node.stopping()) return;
  node.new_address = node.name() + ":2480";
  if (world_.rng.faults.chance(0.5)) {
    ask({.action = MemberAction::kUpdate, .member = node.id(), .peer = node.new_address},
        [](const Reply&) {});
  }
  counters_.add("member moved");
  node.crash(false);
  node.start();
}

bool MemberChanges::lists_addresses(const std::vector<int>& members) const {
  for (const int at : members) {
    for (const Member& listed : nodes_.at(at).machine()->members()) {
      const bool outdated = std::ranges::any_of(nodes_, [&](const auto& node) {
        return node->id() == listed.id && node->running() && !node->new_address.empty() &&
               node->new_address != listed.peer;
      });
      if (outdated && !listed.witness) return false;  // a witness submits no requests
    }
  }
  return true;
}

void MemberChanges::promote() {
  int number = pick();
  for (const auto& node : nodes_) {  // a learner, where somebody knows of one
    const cp::Engine* engine = node->running() ? node->machine()->cp_engine() : nullptr;
    if (engine == nullptr) continue;
    for (const auto& other : nodes_) {
      if (engine->raft().config().is_learner(other->id())) number = other->number();
    }
  }
  const MemberId id = nodes_.at(number).id();
  ask({.action = MemberAction::kPromote, .member = id}, [this](const Reply& reply) {
    if (reply.outcome == Outcome::kOk) counters_.add("learner promoted");
  });
}

std::vector<int> MemberChanges::settle() {
  const std::vector<int> members = ap_ ? settled_group() : settled_raft();
  if (members.empty() || !lists_addresses(members)) return {};
  // A late message can be the only record of an acknowledged addition.
  const auto may_be_added = [&](const auto& node) {
    return node->running() && !out_.contains(node->number()) && !may_leave(node->id()) &&
           std::ranges::count(members, node->number()) == 0;
  };
  if (ap_ && !net_.has_drained() && std::ranges::any_of(nodes_, may_be_added)) return {};
  settled_ = true;
  for (const int member : members) {
    const cp::Engine* log = nodes_.at(member).machine()->cp_engine();
    for (const MemberId id : undecided_) {
      const cp::Config& config = log->raft().config();
      skipped_handover_ = skipped_handover_ || (config.was_removed(id) && !config.is_leaving(id));
    }
  }
  for (int i = 0; i < static_cast<int>(nodes_.size()); ++i) {
    if (std::ranges::find(members, i) != members.end()) {
      out_.erase(i);
      leaving_.erase(nodes_.at(i).id());
      continue;
    }
    out_.insert(i);
    if (nodes_.at(i).running()) {
      nodes_.at(i).crash(false);
    }
  }
  return members;
}

// That somebody was removed may have been known only to one who was removed himself. People see a
// member that is not there, and say it again. All others are in reach by now, so that half of them
// may do it.
void MemberChanges::remove_again(MemberId ghost) {
  if (open_ > 0) return;
  // A joining node refuses, and tells the operator to use another member.
  const SimNode& at = nodes_.at(pick());
  if (!at.running() || at.machine()->ap_engine()->members().standing() == ap::Standing::kJoining) {
    return;
  }
  ask(
      {.action = MemberAction::kRemove, .member = ghost, .force = true},
      [this](const Reply& reply) {
        if (reply.outcome == Outcome::kOk) counters_.add("member removed again");
        lost_ = skipped_handover_ = true;
      },
      at.number());
}

std::vector<int> MemberChanges::settled_group() {
  const ap::Group* group = nullptr;
  for (const auto& node : nodes_) {
    if (!node->running()) continue;
    const ap::Members& seen = node->machine()->ap_engine()->members();
    if (seen.standing() == ap::Standing::kRemoved) continue;
    if (seen.standing() == ap::Standing::kJoining) continue;  // perhaps never added
    // Removing the last old binary activates a version that locks it out, so it is never told.
    const auto locks_it_out = [&](const auto& other) {
      if (!other->running()) return false;
      const node::Machine& machine = *other->machine();
      const ap::GroupMember* known = machine.ap_engine()->members().group().find(node->id());
      return known != nullptr && known->standing == ap::Standing::kRemoved &&
             !compatible(machine.versions(), node->machine()->versions());
    };
    const bool old_binary = node->machine()->versions().supported < ClusterVersion::kNewest;
    if (old_binary && log_.is_open(node->number(), Effect::kRemoval) &&
        std::ranges::any_of(nodes_, locks_it_out)) {
      continue;
    }
    if (group != nullptr && seen.group() != *group) return {};
    // Gossip must list every member that the Raft log has.
    const cp::Engine* log = node->machine()->log();
    const auto is_listed = [&](const Member& member) { return seen.group().find(member.id); };
    if (log != nullptr && !std::ranges::all_of(log->raft().config().members, is_listed)) return {};
    group = &seen.group();
  }
  if (group == nullptr) return {};
  std::vector<int> members;
  bool settled = true;
  for (const ap::GroupMember& each : group->all()) {
    if (each.standing == ap::Standing::kRemoved) continue;
    const auto there = std::ranges::find_if(
        nodes_, [&](const auto& node) { return node->id() == each.member.id && node->running(); });
    if (there == nodes_.end()) {
      const auto restarts = [&](const auto& node) {
        return node->id() == each.member.id && log_.is_open(node->number(), Effect::kStopping) &&
               !log_.is_open(node->number(), Effect::kRemoval);
      };
      if (std::ranges::none_of(nodes_, restarts)) remove_again(each.member.id);
      return {};
    }
    // After a crash it may be the last to hear that it is one.
    const ap::Members& itself = (*there)->machine()->ap_engine()->members();
    settled = settled && each.standing == ap::Standing::kMember &&
              itself.standing() == ap::Standing::kMember;
    members.push_back((*there)->number());
  }
  std::ranges::sort(members);
  return settled ? members : std::vector<int>{};
}

std::string MemberChanges::views() const {
  std::string text = " " + std::to_string(open_) + " open;";
  for (const auto& node : nodes_) {
    text += " " + node->name() + (node->running() ? ":" : " is down;");
    if (!node->running()) continue;
    for (const ap::GroupMember& each : node->machine()->ap_engine()->members().group().all()) {
      text += " " + each.member.name + "/" + std::to_string(each.member.id.value % 1000) + "=" +
              std::to_string(static_cast<int>(each.standing)) + "v" + std::to_string(each.version);
    }
    text += ";";
  }
  return text;
}

std::vector<int> MemberChanges::settled_raft() const {
  const cp::Config* newest = nullptr;
  Index at;
  for (const auto& node : nodes_) {
    const cp::Engine* engine = node->running() ? node->machine()->cp_engine() : nullptr;
    if (engine == nullptr || !engine->raft().established()) continue;
    const cp::Raft& raft = engine->raft();
    if (raft.config().joint() || raft.config_index() > raft.commit()) return {};
    if (newest != nullptr && raft.config_index() <= at) continue;
    newest = &raft.config();
    at = raft.config_index();
  }
  if (newest == nullptr) return {};
  std::vector<int> members;
  std::size_t there = 0;
  for (int i = 0; i < static_cast<int>(nodes_.size()); ++i) {
    SimNode& node = nodes_.at(i);
    if (newest->is_member(node.id()) && newest->is_leaving(node.id()) && node.running()) return {};
    if (newest->is_member(node.id()) && node.running()) members.push_back(i);
    if (newest->is_voter(node.id()) && node.running()) ++there;
  }
  if (there < newest->voters.size()) return {};
  return members;
}

}  // namespace capstan::sim
