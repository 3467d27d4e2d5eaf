#include "tests/sim/readiness_oracle.h"

#include <algorithm>
#include <string>
#include <utility>

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"

namespace capstan::sim {
namespace {

constexpr Micros kLongAbsence = 1100 * kMillisecond, kNoticeableStall = 400 * kMillisecond;
constexpr Micros kSteadyAfter = 3 * kSecond, kBacklogPatience = 10 * kSecond;
// A replayed message can make a peer look reachable for this long after its link has closed.
constexpr Micros kMinorityNoticed = 3 * kSecond;

const ap::Engine* replicating_store(const SimNode& node, GroupId id) {
  const node::ReplicationGroup* group = node.machine()->groups().find(id);
  return group != nullptr && !group->retired ? group->ap() : nullptr;
}

}  // namespace

int ReadinessOracle::data_members() const {
  return cluster_.options.nodes - (cluster_.options.witness ? 1 : 0);
}

bool ReadinessOracle::has_first_members(const SimNode& node) const {
  const auto catalog = node.machine()->catalog();
  const auto is_first = [this](const Member& member) {
    for (int first = 0; first < cluster_.options.nodes; ++first) {
      if (cluster_.node(first).id() == member.id) return true;
    }
    return false;
  };
  return !cluster_.faults->members().changed() && node.number() < data_members() &&
         std::ssize(catalog->members()) == cluster_.options.nodes &&
         std::ranges::all_of(catalog->members(), is_first);
}

bool ReadinessOracle::is_steady(const Process& process) const {
  return process.steady_since && process.turned_at - *process.steady_since >= kSteadyAfter;
}

ReadinessOracle::Links ReadinessOracle::links_of(const SimNode& node) const {
  Links links;
  for (int peer = 0; peer < data_members(); ++peer) {
    if (node.machine()->lifecycle().has_link(cluster_.node(peer).id())) {
      links[peer] = cluster_.net->connection(node.number(), peer);
    }
  }
  return links;
}

void ReadinessOracle::turned(int number) {
  const SimNode& node = cluster_.node(number);
  if (cluster_.options.mode == Mode::kCp && !cluster_.options.keyspaces) return;
  const node::Machine& machine = *node.machine();
  const Micros now = cluster_.world.now();
  Process& process = processes_[number];
  if (process.life != node.life()) process = {node.life(), false, now, now, now};
  const node::LifecycleState state = machine.lifecycle().state();
  const bool waits = state == node::LifecycleState::kCatchingUp && machine.assess().is_of_replicas;
  check_progress(node, process, waits);
  if (!has_first_members(node)) {
    process = {node.life(), true, now, now, now, {}, {}, process.waits_since};
    return;
  }

  Links links = links_of(node);
  int lasting = 1;
  for (const auto& [peer, connection] : links) {
    const auto before = process.links.find(peer);
    if (before != process.links.end()) {
      lasting += before->second == connection ? 1 : 0;
      continue;
    }
    // A node cannot tell a report of an earlier connection from one of this connection.
    const bool is_first = process.met.insert(peer).second;
    const bool has_old_reports = cluster_.options.late || cluster_.options.replays > 0;
    if (cluster_.net->linked(number, peer) && (is_first || !has_old_reports)) {
      note_debt(process, peer, connection);
    }
  }
  const std::size_t groups = machine.groups().all().size();
  const bool is_undisturbed = 2 * lasting > data_members() &&
                              now - process.turned_at < kNoticeableStall &&
                              std::exchange(process.groups, groups) == groups;
  if (waits && is_undisturbed && is_steady(process)) {
    cluster_.world.fail("readiness is steady", machine.assess().problem);
  }
  const bool serves = state == node::LifecycleState::kServing;
  process.has_served = process.has_served || serves;
  process.serves_since = serves ? process.serves_since.value_or(now) : std::optional<Micros>();
  process.steady_since =
      serves && is_undisturbed ? process.steady_since.value_or(now) : std::optional<Micros>();
  if (!links.empty()) process.linked_at = now;
  // A paused node has had no chance to notice anything.
  if (2 * (std::ssize(links) + 1) > data_members() || now - process.turned_at >= kNoticeableStall) {
    process.majority_at = now;
  }
  process.turned_at = now;
  process.links = std::move(links);
  check_backlog(node, process);
  check_level(node, process);
}

void ReadinessOracle::note_debt(Process& process, int peer, std::uint64_t connection) {
  const SimNode& other = cluster_.node(peer);
  const Process& theirs = processes_[peer];
  const Micros now = cluster_.world.now();
  const bool was_away = now - process.linked_at >= kLongAbsence && is_steady(theirs);
  if (theirs.life != other.life() || !theirs.serves_since || (process.has_served && !was_away)) {
    return;
  }
  Debt& debt = process.debts[peer] = {now, other.life(), connection};
  for (const node::ReplicationGroup& group : other.machine()->groups().all()) {
    const ap::Engine* store = replicating_store(other, group.id);
    if (store != nullptr && store->ready()) debt.writes[group.id] = store->durable_vector();
  }
}

void ReadinessOracle::check_backlog(const SimNode& node, Process& process) {
  std::erase_if(process.debts, [&](const auto& entry) {
    const int peer = entry.first;
    const Debt& debt = entry.second;
    const SimNode& other = cluster_.node(peer);
    const std::optional<Micros> serves_since = processes_[peer].serves_since;
    if (other.life() != debt.peer_life || !serves_since || *serves_since > debt.since ||
        !process.links.contains(peer) || process.links.at(peer) != debt.connection) {
      return true;
    }
    const bool is_paid = std::ranges::all_of(debt.writes, [&](const auto& owed) {
      const ap::Engine* store = replicating_store(node, owed.first);
      return store == nullptr || replicating_store(other, owed.first) == nullptr ||
             !store->members().is_peer(other.id()) || store->durable_vector().covers(owed.second);
    });
    if (!node.machine()->ready()) return false;
    if (!is_paid) {
      cluster_.world.fail("ready means caught up",
                          node.name() + " is ready without the backlog of " + other.name());
    }
    cluster_.counters.add("ready with the backlog of a peer");
    return true;
  });
}

void ReadinessOracle::check_progress(const SimNode& node, Process& process, bool waits) {
  const Micros now = cluster_.world.now();
  const auto has_hung_disk = [&](const auto& any) {
    return cluster_.faults->log().held_since(any->number(), Effect::kStall, now);
  };
  if (!waits || now < cluster_.options.chaos || cluster_.net->drop ||
      std::ranges::any_of(cluster_.nodes, has_hung_disk)) {
    return process.waits_since.reset();
  }
  if (!process.waits_since) process.waits_since = now;
  if (now - *process.waits_since > kBacklogPatience &&
      now - *process.waits_since > kBacklogPatience + cluster_.copy_time()) {
    cluster_.world.fail("a backlog ends", node.machine()->assess().problem);
  }
}

void ReadinessOracle::check_level(const SimNode& node, const Process& process) {
  const node::Machine& machine = *node.machine();
  const KeyspaceRule& rule = machine.rules().own();
  const Consistency levels = rule.consistency.or_else(cluster_.options.consistency);
  if (rule.mode != Mode::kAp || std::max(levels.read, levels.write) < ConsistencyLevel::kQuorum ||
      machine.versions().active < ClusterVersion::k3 || cluster_.options.late ||
      cluster_.world.now() - process.majority_at < kMinorityNoticed) {
    return;
  }
  if (machine.ready() || machine.can_commit()) {
    cluster_.world.fail("ready means useful", node.name() + " is ready or a primary at " +
                                                  to_text(levels) + " without a majority");
  }
}

}  // namespace capstan::sim
