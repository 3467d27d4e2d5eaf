#include "tests/sim/ap_single_fault.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "ap/engine/backpressure.h"
#include "ap/engine/engine.h"

namespace capstan::sim {
namespace {

// Picks a faulty and a healthy member, and sends them commands.
class SingleFault {
 public:
  SingleFault(Cluster& cluster, const std::vector<int>& members)
      : cluster_(cluster),
        members_(members),
        first_(cluster.world.rng.clock.below(members.size())) {}

  SimNode& faulty() { return cluster_.node(members_[first_]); }
  SimNode& healthy() { return cluster_.node(members_[(first_ + 1) % members_.size()]); }

  std::optional<Reply> ask(SimNode& node, RequestBody body) {
    return cluster_.ask(node.number(), std::move(body), ap::Backpressure::kStallTimeout * 3 / 2);
  }
  // nullopt: there was no answer.
  std::optional<Outcome> run(SimNode& node, std::vector<std::string> args) {
    const auto reply = ask(node, redis_command(std::move(args)));
    return reply ? std::optional(reply->outcome) : std::nullopt;
  }
  void write(SimNode& node, std::vector<std::string> args) {
    const std::optional<Outcome> outcome = run(node, std::move(args));
    expect(outcome == Outcome::kOk || outcome == Outcome::kOkLocal, "a write was not accepted");
  }
  void expect_value(SimNode& node, const std::string& key, const std::string& expected) {
    const auto reply = ask(node, RangeRequest{.range = {key, ""}, .serializable = true});
    const auto* range = reply ? std::get_if<RangeResult>(&reply->body) : nullptr;
    if (range == nullptr) return expect(false, "a read was not served");
    const std::string value = range->kvs.empty() ? "absent" : range->kvs.front().value;
    expect(value == expected, key + " is " + value + " instead of " + expected);
  }
  void expect(bool holds, const std::string& problem) {
    if (!holds) cluster_.world.fail("single fault", faulty().name() + " is faulty: " + problem);
  }

  void isolate(bool isolated) {
    const auto change = isolated ? &SimNet::block : &SimNet::unblock;
    for (const int other : members_) {
      if (other == faulty().number()) continue;
      (*cluster_.net.*change)(other, faulty().number());
      (*cluster_.net.*change)(faulty().number(), other);
    }
  }
  void restart() {
    faulty().crash(cluster_.world.rng.clock.chance(0.5));
    faulty().start();
  }
  void converge() {
    const auto vector_of = [](SimNode& node) {
      return node.machine()->ap_engine()->fingerprint().vector;
    };
    const auto equal = [&] {
      return std::ranges::all_of(members_, [&](int node) {
        return vector_of(cluster_.node(node)) == vector_of(healthy());
      });
    };
    expect(cluster_.within(10 * kSecond, equal, kTick), "the replicas did not converge");
  }

 private:
  Cluster& cluster_;
  const std::vector<int>& members_;
  std::size_t first_;
};

}  // namespace

void check_wrong_clock(Cluster& cluster, const std::vector<int>& members) {
  Rng& rng = cluster.world.rng.clock;
  SingleFault run(cluster, members);
  const auto healthy_clock = [&] {
    return run.healthy().machine()->ap_engine()->fingerprint().clock.wall() - cluster.world.now();
  };
  run.write(run.healthy(), {"incrby", "~count", "50"});
  run.write(run.healthy(), {"set", "~plain", "v"});
  run.write(run.healthy(), {"pexpire", "~count", "600000"});
  run.converge();
  const Micros clock_before = healthy_clock();        // which is verified by now
  run.write(run.faulty(), {"set", "~durable", "v"});  // and so is all that it has received

  const Micros error = (rng.chance(0.6) ? 1 : -1) * rng.between(60 * kSecond, 86'400 * kSecond);
  const bool isolated_first = rng.chance(0.6);
  if (isolated_first) run.isolate(true);
  run.faulty().shift_wall(error);
  if (rng.chance(0.7)) run.restart();
  cluster.wait(rng.between(0, 300 * kMillisecond));
  if (!isolated_first) run.isolate(true);
  run.write(run.faulty(), {"incr", "~count"});
  run.write(run.faulty(), {"pexpire", "~plain", "600000"});
  run.write(run.faulty(), {"set", "~contested", "earlier"});
  cluster.wait(rng.between(20 * kMillisecond, 500 * kMillisecond));
  const bool corrected = rng.chance(0.5);
  if (corrected) run.faulty().shift_wall(-error);
  if (rng.chance(0.4)) run.restart();
  run.write(run.healthy(), {"set", "~contested", "later"});
  run.isolate(false);
  run.converge();

  run.expect_value(run.healthy(), "~count", "51");
  run.expect_value(run.healthy(), "~plain", "v");
  run.expect_value(run.healthy(), "~contested", "later");
  run.expect(healthy_clock() < clock_before + 10 * kSecond, "a peer's HLC is in the future");
  if (!corrected) run.faulty().shift_wall(-error);
  cluster.counters.add("one wrong clock checked");
}

void check_hung_disk(Cluster& cluster, const std::vector<int>& members) {
  SingleFault run(cluster, members);
  const Micros until = cluster.world.now() + 2 * ap::Backpressure::kStallTimeout;
  cluster.faults->hang_disk(run.faulty().number(), until);
  run.expect(run.run(run.faulty(), {"set", "~pending", "v"}) == Outcome::kUnknown,
             "a write to a hung disk was not answered with unknown");
  run.expect(run.run(run.faulty(), {"set", "~refused", "v"}) == Outcome::kFailed,
             "a write to a stalled replica was not refused");
  run.write(run.healthy(), {"set", "~remote", "v"});
  cluster.wait(kSecond / 2);
  run.expect_value(run.faulty(), "~remote", "absent");
  cluster.world.run_until(until);
  run.converge();
  run.expect_value(run.faulty(), "~remote", "v");
  run.expect_value(run.healthy(), "~refused", "absent");
  cluster.counters.add("one hung disk checked");
}

}  // namespace capstan::sim
