#include "tests/sim/second_cluster.h"

#include <vector>

#include "ap/engine/engine.h"
#include "cp/engine/engine.h"
#include "tests/sim/restore_source.h"

namespace capstan::sim {
namespace {

constexpr Micros kSecondClusterPoll = 20 * kMillisecond;

// The directories whose AP writes the node holds, or that have taken part in its Raft log.
std::vector<NodeId> writers_of(const node::Machine& machine) {
  std::vector<NodeId> disks;
  for (const node::ReplicationGroup& group : machine.groups().all()) {
    if (const ap::Engine* engine = group.ap()) {
      for (const auto& entry : engine->durable_vector().entries())
        disks.push_back(entry.first.node);
    } else if (const cp::Engine* log = group.cp()) {
      for (const cp::RollEntry& at : log->raft().hard_state().roll) disks.push_back(at.life.node);
    }
  }
  return disks;
}

std::string node_text(const SimNode& node) {
  return node.name() + (node.is_foreign() ? " of the second cluster" : " of the first cluster");
}

}  // namespace

SecondCluster::SecondCluster(Cluster& cluster)
    : cluster_(cluster), rng_(named_stream(cluster.world.seed(), "second cluster")) {}

void SecondCluster::start() {
  const Options& options = cluster_.options;
  if (!options.second_cluster) return;
  const auto mistake = static_cast<Mistake>(rng_.below(3));
  const auto member = static_cast<int>(rng_.between(0, options.nodes - 1));
  prepare(mistake, member, options.restored && rng_.chance(0.7));
  cluster_.world.after(rng_.between(0, options.chaos / 3), [this] {
    if (stopped_) return;
    cluster_.world.note(Kind::kFault, static_cast<std::uint64_t>(member_),
                        static_cast<std::uint64_t>(mistake_), 0, "second cluster");
    start_nodes();
    poll();
  });
}

void SecondCluster::stop() {
  check();
  cluster_.world.judge("clusters never mix", mixed_link_);
  stopped_ = true;
  for (const auto& node : cluster_.foreign) {
    if (node->running()) node->crash(false);
  }
}

void SecondCluster::prepare(Mistake mistake, int member, bool from_backup) {
  mistake_ = mistake;
  member_ = member;
  for (const auto& node : cluster_.foreign) {
    for (const auto& listed : cluster_.foreign) {
      node->hosts[listed->name()] = "second-" + listed->name();
    }
    if (mistake != Mistake::kMovedToAddress) node->hosts.erase(cluster_.node(member).name());
  }
  if (!from_backup) return;
  const RestoreSource source(cluster_.options, cluster_.foreign);
  for (const auto& node : cluster_.foreign) source.restore(*node, rng_);
}

void SecondCluster::start_nodes() {
  for (int number = 0; number < cluster_.options.nodes; ++number) {
    SimNode& node = cluster_.foreign.at(number);
    if (!node.running() && (mistake_ != Mistake::kCopiedAddress || number != member_)) node.start();
  }
}

void SecondCluster::move(int member) {
  SimNode& node = cluster_.foreign.at(member);
  node.crash(false);
  node.hosts.erase(node.name());
  node.new_address = node.name() + ":2380";
  node.start();
}

void SecondCluster::write() {
  SimNode& node = cluster_.foreign.at(cluster_.foreign.pick(rng_));
  if (node.running()) node.submit(PutRequest{.key = "second", .value = "v"}, [](const Reply&) {});
}

void SecondCluster::poll() {
  if (stopped_) return;
  check();
  if (rng_.chance(0.3)) write();
  strike();
  cluster_.world.after(kSecondClusterPoll, [this] { poll(); });
}

void SecondCluster::strike() {
  const SimNode& shared = cluster_.foreign.at(member_);
  if (mistake_ == Mistake::kMovedToAddress && !has_moved_ && shared.machine()->ready()) {
    has_moved_ = true;
    return move(member_);
  }
  if (!rng_.chance(0.02)) return;
  // Only one node loses disks, so the second cluster is founded once.
  const int number = cluster_.foreign.pick(rng_);
  SimNode& node = cluster_.foreign.at(number);
  if (!node.running()) return;
  node.crash(false);
  if (number == member_ && node.life() > 2) node.wipe();
  node.start();
}

void SecondCluster::check() {
  if (cluster_.foreign.empty()) return;
  for (const Nodes* nodes : {&cluster_.nodes, &cluster_.foreign}) {
    for (const auto& node : *nodes) {
      if (!node->running()) continue;
      (node->is_foreign() ? second_disks_ : first_disks_)
          .insert(node->machine()->config().engine.node);
      check_node(*node, node->is_foreign() ? first_disks_ : second_disks_);
    }
  }
}

void SecondCluster::check_node(const SimNode& node, const std::set<NodeId>& foreign_disks) {
  const auto fail = [&](const std::string& what) {
    cluster_.world.fail("clusters never mix", node_text(node) + what);
  };
  for (const NodeId disk : writers_of(*node.machine())) {
    if (foreign_disks.contains(disk)) fail(" holds a write of the other one");
  }
  if (node.has_met_foreign_node()) mixed_link_ = node_text(node) + " has a link to the other one";
  const node::Lifecycle& lifecycle = node.machine()->lifecycle();
  const node::LifecycleState state = lifecycle.state();
  if (state >= node::LifecycleState::kRejected && lifecycle.record().founding) {
    fail(" is in the state " + std::string(to_text(state)));
  }
}

}  // namespace capstan::sim
