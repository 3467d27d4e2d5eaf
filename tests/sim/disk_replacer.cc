#include "tests/sim/disk_replacer.h"

#include <algorithm>
#include <initializer_list>

#include "ap/gossip/members.h"

namespace capstan::sim {
namespace {

constexpr Micros kReplacerPoll = 5 * kMillisecond;  // shorter than any partition
constexpr Micros kReplacerPatience = 15 * kSecond;  // for one member, without faults

bool passes_probe(const SimNode& node) {
  return node.running() && !node.paused() && !node.stopping() && node.machine()->ready();
}

}  // namespace

void DiskReplacer::start() {
  if (!cluster_.options.replace) return;
  const Micros delay = cluster_.world.rng.faults.between(0, cluster_.options.chaos / 2);
  cluster_.world.after(delay, [this] { poll(); });
}

void DiskReplacer::finish() {
  if (!cluster_.options.replace) return;
  finishing_ = true;
  while (!done() && !cluster_.world.failed()) {
    const auto has_advanced = [this, at = node_] { return node_ != at; };
    rebuild_time_ = 0;
    if (cluster_.within(kReplacerPatience + cluster_.copy_time(), has_advanced)) continue;
    // A rebuild that began during this wait is a second transfer, of the data at its start.
    if (rebuild_time_ > 0 && cluster_.within(rebuild_time_, has_advanced)) continue;
    const SimNode& node = cluster_.node(node_);
    std::string what = step_ == Step::kStopping ? " does not stop" : " does not become ready";
    if (node.running()) {
      for (const std::string& why : node.machine()->describe().lifecycle.unready)
        what += "; " + why;
    }
    cluster_.world.fail("readiness", node.name() + what);
  }
}

bool DiskReplacer::is_member() const {
  return cluster_.faults->members().is_member(node_) &&
         !cluster_.faults->members().may_leave(cluster_.node(node_).id());
}

void DiskReplacer::poll() {
  const SimNode& node = cluster_.node(node_);
  if (step_ == Step::kChoosing) {
    choose();
  } else if (step_ == Step::kStopping) {
    drop_disturbed_peers();
    if (node.life() != life_) step_ = Step::kChoosing;  // it crashed
  } else if (node.id() != member_ || !cluster_.faults->members().is_member(node_) ||
             passes_probe(node)) {
    step_ = Step::kChoosing;
    ++node_;
  }
  if (!done()) cluster_.world.after(kReplacerPoll, [this] { poll(); });
}

void DiskReplacer::choose() {
  const bool allowed = is_member() && cluster_.faults->model().may_damage(node_, true);
  if (!allowed && (finishing_ || !is_member() || cluster_.options.witness)) {
    ++node_;
    return;
  }
  // The rollout begins in a cluster whose members have all been ready.
  const auto has_been_ready = [this](const auto& node) {
    return !cluster_.faults->members().is_member(node->number()) ||
           !cluster_.faults->log().is_open(node->number(), Effect::kFilling);
  };
  if (allowed && passes_probe(cluster_.node(node_)) &&
      (member_ || std::ranges::all_of(cluster_.nodes, has_been_ready))) {
    stop_member();
  }
}

void DiskReplacer::stop_member() {
  SimNode& node = cluster_.node(node_);
  stopping_since_ = cluster_.world.now();
  peers_.clear();
  for (const int peer : cluster_.nodes.all_but({node_})) {
    if (has_joined(peer) && cluster_.net->linked(node_, peer)) {
      peers_[peer] = cluster_.net->connection(node_, peer);
    }
  }
  drop_disturbed_peers();
  if (peers_.empty()) return;
  step_ = Step::kStopping;
  member_ = node.id();
  life_ = node.life();
  cluster_.world.note(Kind::kFault, static_cast<std::uint64_t>(node_), 0, 0, "stop to replace");
  cluster_.faults->stop_gracefully(node_, [this] { stopped(); });
}

// docs/lifecycle.md: the copy on a joining peer does not count.
bool DiskReplacer::has_joined(int peer) const {
  const SimNode& node = cluster_.node(peer);
  if (!cluster_.faults->members().is_member(peer) || !node.running()) return false;
  const ap::Engine* gossip = node.machine()->ap_engine();
  return gossip == nullptr || gossip->members().standing() != ap::Standing::kJoining;
}

bool DiskReplacer::is_disturbed(int node) const {
  const std::initializer_list<Effect> effects = {Effect::kSlow, Effect::kHole, Effect::kStall,
                                                 Effect::kFull};
  return cluster_.faults->members().may_leave(cluster_.node(node).id()) ||
         std::ranges::any_of(effects, [&](Effect effect) {
           return cluster_.faults->log().held_since(node, effect, stopping_since_);
         });
}

void DiskReplacer::drop_disturbed_peers() {
  const SimNet& net = *cluster_.net;
  std::erase_if(peers_, [&](const auto& entry) {
    const auto& [peer, connection] = entry;
    const SimNode& other = cluster_.node(peer);
    return !other.running() || other.stopping() || is_disturbed(peer) || is_disturbed(node_) ||
           net.blocked(node_, peer) || net.blocked(peer, node_) ||
           net.connection(node_, peer) != connection;
  });
}

void DiskReplacer::stopped() {
  const SimNode& node = cluster_.node(node_);
  if (step_ != Step::kStopping || node.running() || node.id() != member_) return;
  drop_disturbed_peers();
  const bool has_ap_writes = cluster_.options.mode == Mode::kAp || cluster_.options.keyspaces;
  if ((!has_ap_writes || !peers_.empty()) && cluster_.faults->model().may_damage(node_, true)) {
    cluster_.faults->replace_disk(node_);
    step_ = Step::kAwaitingReadiness;
    rebuild_time_ = cluster_.copy_time();
  } else {
    cluster_.counters.add("disk kept after a disturbed stop");
    step_ = Step::kChoosing;
  }
  if (!cluster_.faults->members().is_member(node_)) return;
  const Micros delay = cluster_.world.rng.faults.between(kMillisecond, 100 * kMillisecond);
  cluster_.faults->restart_later(node_, delay);
}

}  // namespace capstan::sim
