#include "node/server/health_monitor.h"

#include <algorithm>
#include <utility>

#include "ap/engine/engine.h"
#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "cp/raft/quorum.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

std::string clock_problem(const Machine& machine) {
  const ClockOffsets& clocks = machine.clocks();
  const std::string& self = machine.config().engine.name;
  const auto describe = [&](const std::string& name, Micros offset, const std::string& reference) {
    return "the clock of " + name + " is " + seconds_text(std::abs(offset)) +
           (offset > 0 ? " ahead of " : " behind ") + reference + "; --max-clock-offset is " +
           seconds_text(clocks.max_offset());
  };
  const ClockOffsets::Assessment own = clocks.assess(machine.now());
  if (own.verdict == ClockOffsets::Verdict::kOutvoted) {
    return describe(self, -own.median, "the majority");
  }
  for (const auto catalog = machine.catalog(); const Member& peer : catalog->members()) {
    if (!clocks.exceeds(peer.id, machine.now())) continue;
    return describe(peer.name, clocks.estimate(peer.id, machine.now())->offset, self);
  }
  return {};
}

// One problem of each kind among all stores. An empty string means none.
struct StoreProblems {
  std::string closed, corrupted, full, stalled, dead;
};

StoreProblems problems_of(const std::vector<StoreStatus>& stores) {
  StoreProblems found;
  for (const StoreStatus& store : stores) {
    if (!store.open_error.empty()) {
      found.closed = "cannot open the store " + store.path + ": " + store.open_error;
    }
    if (!store.corruption.empty()) {
      found.corrupted = "the store " + store.path + " is corrupted (" + store.corruption +
                        "); it can be rebuilt only if the other members form a quorum";
    }
    if (!store.space_problem.empty() && found.full.empty()) {
      found.full = "disk full: writes are refused until space is freed (" + store.path + ": " +
                   store.space_problem + ")";
    }
    if (store.stalled_for < kDiskStallUnready) continue;
    found.stalled =
        "disk I/O has been stalled for " + seconds_text(store.stalled_for) + " in " + store.path;
    if (store.stalled_for >= kDiskStallDead) found.dead = found.stalled;
  }
  return found;
}

}  // namespace

void HealthMonitor::observe(const Machine& machine) {
  const bool had_alarm = clock_alarm();
  clock_problem_ = clock_problem(machine);
  if (clock_alarm() && !had_alarm) trace(Level::kWarn, "clock_offset", clock_problem_);
  if (!clock_alarm() && had_alarm) {
    trace(Level::kInfo, "clock_offset_cleared", "the clocks of the reachable members agree");
  }
}

net::Health HealthMonitor::assess(const Machine& machine,
                                  const std::vector<StoreStatus>& stores) const {
  StoreProblems found = problems_of(stores);
  if (const cp::Engine* engine = machine.log()) {
    if (found.full.empty() && engine->alarms().any(AlarmType::kNoSpace)) {
      found.full = "the NOSPACE alarm is active; puts are refused";
    }
    if (engine->alarms().stops_changes()) found.corrupted = "the CORRUPT alarm is active";
  }
  for (const ReplicationGroup& group : machine.groups().all()) {
    if (group.retired || group.mode() != Mode::kAp) continue;
    const auto name = [&] { return "the AP keyspace of epoch " + std::to_string(group.id.value); };
    if (found.full.empty() && group.ap()->over_quota()) {
      found.full = name() + " exceeds --quota-ap-bytes; puts are refused";
    }
    if (found.stalled.empty() && group.ap()->stalled()) {
      found.stalled = name() + " is waiting for the disk; writes are refused";
    }
  }
  if (const cp::Engine* engine = machine.cp_engine()) {
    found.stalled = engine->trouble().value_or(found.stalled);
  }
  Lifecycle::Assessment lifecycle = machine.assess();
  // A failure of the check `quorum` tells etcd's tools that Raft has no leader.
  const bool is_cp = machine.rules().own().mode == Mode::kCp;
  if (is_cp && lifecycle.is_of_replicas) {
    lifecycle.keyspace_problem = std::exchange(lifecycle.problem, {});
  }
  if (found.closed.empty()) found.closed = lifecycle.keyspace_problem;

  constexpr std::size_t kChecksMax = 7;
  net::Health health;
  health.checks.reserve(kChecksMax);
  const auto check = [&](const char* name, const std::string& problem) {
    health.checks.push_back({name, problem.empty(), problem});
  };
  check("loop", "");
  check("disk", found.dead);
  check("progress", found.stalled);
  check(is_cp ? "quorum" : "open", lifecycle.problem);
  check("space", found.full);
  if (!found.corrupted.empty()) check("sound", found.corrupted);
  if (!found.closed.empty()) check("keyspaces", found.closed);
  if (const cp::Engine* engine = machine.cp_engine()) {
    health.learner = engine->raft().config().is_learner(engine->raft().self());
  }
  health.live = found.dead.empty();
  health.ready = std::ranges::all_of(health.checks, &net::HealthCheck::ok);
  return health;
}

std::vector<std::string> HealthMonitor::problems(const Machine& machine,
                                                 const std::vector<StoreStatus>& stores) const {
  const StoreProblems found = problems_of(stores);
  std::vector<std::string> all{
      found.closed,  found.corrupted, found.full, found.stalled, machine.assess().keyspace_problem,
      clock_problem_};
  std::erase(all, "");
  for (const ReplicationGroup& group : machine.groups().all()) {
    if (group.retired || group.id == machine.rules().own().group()) continue;
    StatusResult status;
    group.engine->describe(status);
    const std::string subject =
        group.mode() == Mode::kCp ? "CP keyspaces: "
                                  : "AP keyspace of epoch " + std::to_string(group.id.value) + ": ";
    for (const std::string& error : status.errors) all.push_back(subject + error);
  }
  return all;
}

ReplicaState replica_state(const ReplicationGroup& group, const Lifecycle& lifecycle) {
  const bool replicated = group.replicated();
  if (const ap::Engine* engine = group.ap()) {
    return {replicated, replicated, !engine->filling() && !lifecycle.needs_old_file(group.id)};
  }
  const cp::Raft& raft = group.cp()->raft();
  const bool ready = group.engine->ready();
  const bool others_serve = cp::has_quorum(raft.config(), [&](MemberId voter) {
    return voter != raft.self() && raft.connected(voter) &&
           raft.standing_of(voter) == cp::Standing::kNormal;
  });
  // A member that is merely down is expected to return with its data.
  const bool others_intact = cp::has_quorum(raft.config(), [&](MemberId voter) {
    return voter != raft.self() &&
           raft.standing_of(voter).value_or(cp::Standing::kNormal) == cp::Standing::kNormal;
  });
  // A leader can commit with only a witness, which stores no data.
  const bool only_copy =
      raft.established() && std::ranges::none_of(raft.progress(), [&](const auto& peer) {
        return peer.first != raft.self() && !peer.second.witness &&
               peer.second.match >= raft.commit();
      });
  return {.replicated = replicated,
          .dispensable = ready && others_serve && !only_copy,
          .rebuilt = ready,
          .essential = !others_intact || only_copy};
}

}  // namespace capstan::node
