// The observers of an experiment do not add load to a cluster that does not answer.
#include <doctest/doctest.h>

#include <nlohmann/json.hpp>

#include "core/util/trace.h"
#include "lab/report/replay.h"
#include "lab/run/fault_verifier.h"
#include "lab/run/replica_observer.h"
#include "lab/run/virtual_cluster.h"

namespace capstan::lab {
namespace {

// Counts the polls, and answers only the first round of the playback.
struct UnresponsiveCluster : VirtualCluster {
  using VirtualCluster::VirtualCluster;
  void status(std::uint32_t, std::function<void(Result<StatusResult>)>) override { ++statuses; }
  void let_lead(std::uint32_t, std::function<void(bool)>) override { ++leader_checks; }
  void status_json(std::uint32_t, const TextCallback& done) override {
    if (++snapshots <= 3)
      done(R"({"status":{"keys":7,"uptime":1,"peers":[{"name":"n1","id":1}]}})");
  }
  int statuses = 0, leader_checks = 0, snapshots = 0;
};

TEST_CASE("observers: each keeps at most one poll outstanding") {
  set_trace_level(Level::kOff);
  PlanOptions plan = quick({});
  plan.leader = 0;
  plan.needs_leader = true;
  PictureLog playback;
  VirtualTime time;
  UnresponsiveCluster cluster(time, {});
  FaultTimeline faults(cluster, planned_faults(plan));
  FaultVerifier verifier(cluster, plan, faults);
  WorkloadRun run;
  const Micros origin = time.now();
  ReplicaObserver observer(cluster, plan, faults, origin, run.history, run, {[](const Event&) {}});
  for (Micros now = 0; now < 2 * kSecond; now += kMillisecond) {
    time.run_until(origin + now);
    faults.advance(origin, now);
    verifier.advance(now);
    observer.follow_fault(now);
    observer.advance(now, false, false);
    playback.advance({&cluster});
  }
  set_trace_level(Level::kInfo);
  CHECK(cluster.statuses == 2);  // one from the observer, and one from the verifier
  CHECK(cluster.leader_checks == 1);
  CHECK(cluster.snapshots == 6);
  const std::vector<std::string> snapshots = playback.pictures();
  REQUIRE(snapshots.size() == 5);
  const auto nodes = nlohmann::json::parse(snapshots.back())["groups"][0]["nodes"];
  CHECK(nodes[0]["reply"].dump() == R"({"status":{"keys":7,"peers":[{"name":"n1"}]}})");
  CHECK(nodes[1]["silent_ms"] == 1800);
}

}  // namespace
}  // namespace capstan::lab
