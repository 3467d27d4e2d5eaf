// The components of a server, wired to a machine in memory. They open no socket and no file.
#include <doctest/doctest.h>
#include <sched.h>

#include <atomic>
#include <chrono>
#include <ctime>
#include <filesystem>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "core/util/trace.h"
#include "node/server/client_service.h"
#include "node/server/member_tracker.h"
#include "tests/support/loop_until.h"
#include "tests/support/memory_node.h"
#include "tests/support/skip.h"
#include "tests/support/temp_dir.h"

namespace capstan::node {
namespace {

// A CP node named m1. Its optional peer m2 has no address and never connects.
struct Components {
  explicit Components(bool has_peer = false) {
    if (has_peer) node.config.engine.members.push_back({{2}, "m2"});
    node.start();
    config.name = "m1";
    config.self = {1};
    config.data_dir = directory / "unused";
    config.members = {{config.self, config.name, {}, {}}};
    members.emplace(plan);
    REQUIRE(peers.open(members->peer_options({}, node.machine()), node.machine(), nullptr));
    faults.emplace(loop, config, node.machine(), peers.transport()->faults(), stores);
    monitor.emplace(
        loop, Monitor::Sources{config, node.machine(), stores, peers, *faults, requests}, Now{});
    clients.emplace(loop, config, node.machine(), peers, *monitor, requests, nullptr);
  }

  Reply ask(RequestBody body) {
    std::optional<Reply> reply;
    Request request;
    request.body = std::move(body);
    node.post(
        [&] { clients->handle(std::move(request), [&](Reply&& r) { reply = std::move(r); }); });
    const auto answered = [&] {
      node.post(
          [this] { capstan::test::run_for(loop, kMillisecond); });  // delivers password hashes
      return reply.has_value();
    };
    REQUIRE(node.run_until(answered, 600 * kSecond));
    return *reply;
  }
  bool exports(const std::string& sample) const {
    return monitor->metrics_text({}, 0).contains('\n' + sample + '\n');
  }

  capstan::test::TempDir directory;
  net::Loop loop;
  StartPlan plan;
  ServeConfig& config = plan.config;
  capstan::test::MemoryNode node{Mode::kCp};
  StoreManager stores{loop, config, nullptr};
  PeerBridge peers{loop};
  RequestMetrics requests;
  std::optional<MemberTracker> members;
  std::optional<FaultInjector> faults;
  std::optional<Monitor> monitor;
  std::optional<ClientService> clients;
};

TEST_CASE("request metrics: a write is pending until it ends, and fails only if unavailable") {
  RequestMetrics metrics;
  for (const Reason reason : {Reason::kKeyMissing, Reason::kNoQuorum}) {
    const RequestSample put{.op = traits::kPut, .writes = true};
    metrics.begin(put);
    CHECK(metrics.totals().pending_writes == 1);
    metrics.finish(put, refused(reason, ""), 1, KeyspaceRules());
  }
  CHECK(metrics.totals().failed == 2);
  CHECK(metrics.totals().unavailable_writes == 1);
}

TEST_CASE_FIXTURE(Components, "client service: only the right password gets a token") {
  using enum AuthRequest::Action;
  REQUIRE(node.settle());
  for (const AuthRequest& step :
       {AuthRequest{kAddUser, "root", "", "secret"}, {kGrantRole, "root", "root"}, {kEnable}}) {
    REQUIRE(ask(step).outcome == Outcome::kOk);
  }
  CHECK(ask(AuthenticateRequest{"root", "guess"}).reason == Reason::kAuthFailed);
  const auto login = std::get<AuthenticateResult>(ask(AuthenticateRequest{"root", "secret"}).body);
  CHECK((!login.token.empty() && login.hash.empty()));
}

TEST_CASE_FIXTURE(Components,
                  "client service: a write ID must be well formed and name a known node") {
  REQUIRE(node.settle());
  for (const char* id : {"m1", "m1:1", "m1:0:1", "m1:1:x", "m9:1:1"}) {
    CAPTURE(id);
    CHECK(ask(OutcomeRequest{id}).reason == Reason::kInvalid);
  }
  peers.add_name({9}, "m9");
  CHECK(clients->name_of({9}) == "m9");
  CHECK(ask(OutcomeRequest{"m9:1:1"}).reason != Reason::kInvalid);
}

TEST_CASE_FIXTURE(Components, "peer bridge: a message that does not decode is a bad frame") {
  static_cast<net::PeerEvents&>(peers).on_frame({2}, net::FrameKind::kCp, "");
  CHECK(exports("capstan_peer_bad_frames_total 1"));
}

TEST_CASE_FIXTURE(Components,
                  "member tracker: it reports a membership once, and the formed cluster") {
  REQUIRE(node.settle());
  CHECK(members->update(node.machine(), *peers.transport(), 0));
  CHECK(!members->update(node.machine(), *peers.transport(), 0));
  CHECK(members->peer_options({}, node.machine()).formed);
  CHECK(!node.machine().lifecycle().refusal());
}

TEST_CASE("monitor: a node without a quorum is live but not ready, and the outage is timed") {
  Components with(true);
  with.node.run_until([] { return false; }, kTick);
  with.monitor->tick();
  with.node.run_until([] { return false; }, 2 * kSecond);
  CHECK((with.monitor->health().live && !with.monitor->health().ready));
  CHECK(with.exports("capstan_minority_seconds_total 2"));
}

TEST_CASE_FIXTURE(Components, "monitor: the metrics include the time that a task blocks the loop") {
  CHECK(exports("capstan_loop_iteration_max_seconds 0"));
  loop.defer([this] {
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    loop.stop();
  });
  loop.run();
  CHECK(exports("capstan_loop_iteration_seconds_count 1"));
  CHECK(exports("capstan_loop_iteration_seconds_bucket{le=\"0.016384\"} 0"));
  CHECK(!exports("capstan_loop_iteration_max_seconds 0"));
}

TEST_CASE("loop stalls: the first is logged at once, and later ones are summarised") {
  net::Loop loop;
  LoopStalls stalls(loop);
  std::vector<std::string> lines;
  const auto turn = [&](Micros at, Micros busy) {
    set_trace_sink([&](std::string_view line) { lines.emplace_back(line); });
    stalls.begin_turn({.monotonic = at, .wall = 0});
    stalls.turn_took(busy);
    set_trace_sink(nullptr);
    return lines.size();
  };
  CHECK(turn(0, LoopStalls::kThreshold - 1) == 0);
  REQUIRE(turn(kSecond, LoopStalls::kThreshold) == 1);
  CHECK((lines[0].contains("loop_stalled") && lines[0].contains("stalls=1")));
  CHECK(turn(2 * kSecond, 900 * kMillisecond) == 1);
  CHECK(turn(3 * kSecond, 600 * kMillisecond) == 1);
  REQUIRE(turn(2 * kSecond + LoopStalls::kLogInterval, 1) == 2);
  CHECK((lines[1].contains("900 ms") && lines[1].contains("stalls=2")));
  CHECK(turn(10 * LoopStalls::kLogInterval, 1) == 2);
  MetricsText text;
  stalls.write(text);
  CHECK(text.take().contains("\ncapstan_loop_iteration_max_seconds 0.9\n"));
}

TEST_CASE("loop stalls: a wait for a CPU does not make an iteration slow") {
  if (!std::filesystem::exists("/proc/thread-self/schedstat")) {
    return test::skip("the kernel reports no scheduler statistics");
  }
  std::jthread([] {
    cpu_set_t one_cpu{};
    CPU_SET(static_cast<std::size_t>(sched_getcpu()), &one_cpu);
    CHECK(sched_setaffinity(0, sizeof one_cpu, &one_cpu) == 0);
    net::Loop loop;
    LoopStalls stalls(loop);
    // The reported duration is fixed, so a pause of the host does not change the result.
    const auto metrics_after_turn = [&](Micros busy, const auto& work) {
      stalls.begin_turn(net::Loop::clock());
      work();
      stalls.turn_took(busy);
      MetricsText text;
      stalls.write(text);
      return text.take();
    };
    const auto yield_to_rival = [] {
      std::atomic<bool> done = false;
      const std::jthread rival([&] {
        for (timespec used{}; used.tv_nsec < 100'000'000 && used.tv_sec == 0;) {
          clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
        }
        done = true;
      });
      while (!done) std::this_thread::yield();
    };
    CHECK(
        metrics_after_turn(100 * kMillisecond, yield_to_rival).contains("slow_iterations_total 0"));
    CHECK(metrics_after_turn(60 * kSecond, [] {}).contains("slow_iterations_total 1"));
  }).join();
}

TEST_CASE("fault injector: a refused command changes nothing, and a heal ends every fault") {
  using enum net::LabCommand::Kind;
  Components with(true);
  FaultInjector& faults = *with.faults;
  CHECK(faults.execute({kDrop, {{"m2"}}}).reason == Reason::kNotLab);
  with.config.lab = true;
  CHECK(faults.execute({.kind = kHeal, .token = "wrong"}).reason == Reason::kNotLab);
  CHECK(faults.execute({kDrop, {{"m2"}, {"m1"}}}).reason == Reason::kInvalid);
  CHECK(faults.active().empty());
  CHECK(faults.execute({kDrop, {{"m2"}}}).faults.at(0).peer == "m2");
  CHECK(faults.execute({.kind = kDisk, .delay = kTick}).faults.size() == 2);
  CHECK(faults.execute({kHeal}).faults.empty());
}

}  // namespace
}  // namespace capstan::node
