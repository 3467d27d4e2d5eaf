#include "tests/sim/availability_oracle.h"

namespace capstan::sim {
namespace {

bool is_explained(Cluster& cluster, const lab::Operation& op) {
  const int node = static_cast<int>(op.node);
  const FaultLog& log = cluster.faults->log();
  const auto held = [&](Effect effect) { return log.held_since(node, effect, op.start); };
  const bool down = !cluster.node(node).running() || held(Effect::kDown);
  const bool recovers = held(Effect::kFilling) || held(Effect::kLoading);
  // The disk still has to finish the work that waited for it.
  const Micros backlog = cluster.options.sync_max + cluster.options.checkpoint_max + kTick;
  const bool stalled = log.held_since(node, Effect::kStall, op.start - backlog) ||
                       log.held_since(node, Effect::kFull, op.start - backlog);
  switch (op.reason) {
    case Reason::kUnreachable:  // Clients also reports this for a node without its keyspace list
      return down || held(Effect::kLoading);
    case Reason::kRecovering:
      return held(Effect::kFilling);
    case Reason::kTimeout:
      return down || recovers || stalled || held(Effect::kSlow);
    case Reason::kOverloaded:
      return stalled;
    case Reason::kNoSpace:
      return held(Effect::kFull);
    case Reason::kShuttingDown:
      return held(Effect::kStopping) || held(Effect::kRemoval);
    case Reason::kRemoved:
      return held(Effect::kRemoval);
    default:
      return false;
  }
}

}  // namespace

void check_availability(Cluster& cluster, const Asked& asked) {
  if (asked.op.outcome != Outcome::kFailed || is_explained(cluster, asked.op)) return;
  cluster.world.fail("always available", "[" + lab::describe(asked.op) + "] failed with " +
                                             std::string(to_text(asked.op.reason)) +
                                             " and no fault on its node: " + asked.reply.detail);
}

}  // namespace capstan::sim
