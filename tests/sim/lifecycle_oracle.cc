#include "tests/sim/lifecycle_oracle.h"

#include "ap/engine/engine.h"
#include "ap/gossip/members.h"

namespace capstan::sim {
namespace {

// A paused or slow process needs a turn with a tick, so the margin counts turns too.
constexpr Micros kExitMargin = 100 * kMillisecond;
constexpr int kExitMarginTurns = 10;

}  // namespace

void LifecycleOracle::turned(int number) {
  World& world = cluster_.world;
  const SimNode& node = cluster_.node(number);
  const node::Lifecycle& lifecycle = node.machine()->lifecycle();
  const std::optional<std::string> loss = lifecycle.data_loss();
  if (loss) cluster_.faults->note_loss_alarm();
  if (loss && !cluster_.faults->disks_were_lost()) {
    world.fail("no false alarm", "no fault destroyed a write, but " + *loss);
  }
  if (cluster_.options.replace && cluster_.options.mode == Mode::kAp) check_filled(node);
  if (lifecycle.state() != node::LifecycleState::kRemoved || node.stopping()) {
    removals_.erase(number);
    return;
  }
  Removal& removal = removals_[number];
  if (removal.life != node.life()) removal = {node.life(), world.now()};
  const bool late = world.now() - removal.since > node::Lifecycle::kExitDelay + kExitMargin;
  if (late && ++removal.late_turns > kExitMarginTurns) {
    world.fail("removed nodes exit", node.name() + " knows of its removal and keeps running");
  }
}

void LifecycleOracle::check_filled(const SimNode& node) {
  const Faults& faults = *cluster_.faults;
  const ap::Engine& engine = *node.machine()->ap_engine();
  // Other disk faults can destroy the remaining copies.
  if (engine.busy() || faults.disks_were_lost() || faults.books_were_lost()) return;
  Replica& replica = replicas_[node.number()];
  if (faults.log().held_since(node.number(), Effect::kNewDisk, replica.turned_at)) {
    replica.owed = stable_;
  }
  replica.turned_at = cluster_.world.now();
  // A removed replica has no peers, so all that it holds looks stable there.
  if (engine.members().standing() != ap::Standing::kRemoved) stable_.join(engine.stable_vector());
  if (!engine.durable_vector().covers(replica.owed) && node.machine()->ready()) {
    cluster_.world.fail("ready means filled", node.name() + " is ready without its old writes");
  }
}

}  // namespace capstan::sim
