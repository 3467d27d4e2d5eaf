// Pipelines of CP reads and writes. Each scenario returns its violation, or "".
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/random.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

// One connection that appends to a list and reads its length, without waiting for replies.
class ListPipeline {
 public:
  ListPipeline(QuietCluster& world, int node) : world_(world), node_(node) {}

  void push() { send(true, {"rpush", "list", "v"}); }
  // `acknowledged`: the list is known to have reached this length.
  void read(std::int64_t acknowledged = 0) { send(false, {"llen", "list"}).least = acknowledged; }
  std::int64_t acknowledged() const { return acknowledged_; }
  bool all_succeeded() const {
    return std::ranges::all_of(calls_, [](const Call& call) { return call.length.has_value(); });
  }

  // Waits for all replies. The lengths must grow in the order of the commands.
  std::string check() {
    const auto is_answered = [this] { return std::ranges::all_of(calls_, &Call::answered); };
    if (!world_.cluster.within(QuietCluster::kPatience, is_answered)) return "a reply is missing";
    std::int64_t last = 0;
    for (const Call& call : calls_) {
      if (!call.length) continue;
      if (*call.length < call.least) return "a read is stale";
      if (*call.length < last + (call.writes ? 1 : 0)) return "two commands ran out of order";
      last = *call.length;
    }
    return "";
  }

 private:
  struct Call {
    bool writes = false, answered = false;
    std::int64_t least = 0;
    std::optional<std::int64_t> length = {};
  };

  Call& send(bool writes, std::vector<std::string> args) {
    Call& call = calls_.emplace_back(Call{writes});
    Request request = request_of(redis_command(std::move(args)));
    request.follows_write = true;
    world_.cluster.node(node_).submit(std::move(request), [this, &call](const Reply& reply) {
      call.answered = true;
      if (reply.outcome != Outcome::kOk) return;
      const auto& result = std::get<TxnResult>(reply.body).responses.front().result;
      call.length = std::get<std::int64_t>(std::get<DataResult>(result).value);
      acknowledged_ = std::max(acknowledged_, *call.length);
    });
    return call;
  }

  QuietCluster& world_;
  int node_;
  std::deque<Call> calls_;
  std::int64_t acknowledged_ = 0;
};

enum class PipelineFault : std::uint8_t {
  kNone,
  kLeaderCrashes,
  kLeaderIsIsolated,
  kDiskStalls,
  kForwardsAreLost
};

inline Options with_write_batches() {
  Options options;
  options.write_batches = true;
  return options;
}

inline bool is_forward(const node::PeerMessage& message) {
  const auto* raft = std::get_if<cp::Message>(&message);
  return raft != nullptr && std::holds_alternative<cp::Forward>(raft->body);
}

// Every node that stays up has a client. The fault strikes the leader after a third of the run.
inline std::string pipelines_keep_their_order(PipelineFault fault, std::uint64_t seed = 1,
                                              const Options& options = {}) {
  constexpr int kSteps = 1500;
  using enum PipelineFault;
  QuietCluster world(Mode::kCp, 3, options);
  const int leader = world.leader();
  REQUIRE(leader >= 0);
  std::deque<ListPipeline> clients;
  for (int node = 0; node < 3; ++node) {
    if (node != leader || fault != kLeaderCrashes) clients.emplace_back(world, node);
  }
  Rng rng(seed);
  if (fault == kForwardsAreLost) {
    world.cluster.net->drop = [sent = seed](int, int, const auto& message) mutable {
      return is_forward(message) && ++sent % 100 == 30;
    };
  }
  for (int step = 0; step < kSteps; ++step) {
    if (step == kSteps / 3) {
      SimNode& node = world.cluster.node(leader);
      if (fault == kLeaderCrashes) node.crash(false);
      if (fault == kLeaderIsIsolated) world.set_links(leader, &Network::block);
      if (fault == kDiskStalls) node.disk()->stall(world.cluster.world.now() + kSecond / 2);
    }
    const auto latest = std::ranges::max_element(clients, {}, &ListPipeline::acknowledged);
    ListPipeline& client = clients[rng.below(clients.size())];
    rng.chance(0.4) ? client.push() : client.read(latest->acknowledged());
    if (rng.chance(0.3)) world.cluster.wait(rng.between(0, 8 * kMillisecond));
  }
  std::string violations;
  for (ListPipeline& client : clients) {
    violations += client.check();
    const bool may_fail = fault != kNone && fault != kForwardsAreLost;
    if (!may_fail && !client.all_succeeded()) violations += "a command has failed";
  }
  return violations;
}

// A follower's write is lost on its way to the leader, but its read round completes.
inline std::string pipelined_write_is_lost() {
  QuietCluster world(Mode::kCp);
  ListPipeline client(world, (world.leader() + 1) % 3);
  world.cluster.net->drop = [](int, int, const node::PeerMessage& message) {
    return is_forward(message);
  };
  client.push();
  client.read();
  world.cluster.wait(100 * kMillisecond);
  world.cluster.net->drop = nullptr;
  const std::string violation = client.check();
  return client.all_succeeded() ? violation : "a command has failed";
}

// An isolated follower reads what another client has changed.
inline std::string pipelined_read_is_isolated() {
  QuietCluster world(Mode::kCp);
  const int leader = world.leader(), follower = (leader + 1) % 3;
  world.set_links(follower, &Network::block);
  REQUIRE(world.insist(leader, redis_command({"rpush", "list", "v"})));
  ListPipeline client(world, follower);
  client.push();
  client.read(1);
  client.push();
  return client.check();
}

// The log has no reason to carry the time while no key has a TTL.
inline std::string batch_sets_first_ttl(bool at_leader) {
  QuietCluster world(Mode::kCp, 3, with_write_batches());
  const int node = (world.leader() + (at_leader ? 0 : 1)) % 3;
  REQUIRE(world.insist(node, redis_command({"incr", "n"})));
  world.cluster.wait(20 * kSecond);
  REQUIRE(world.insist(node, redis_command({"set", "k", "v", "px", "10000"})));
  world.cluster.wait(3 * kSecond);
  return world.has_key(node, "k") ? "" : "the key has expired early";
}

// The leader applies a follower's batch, and the follower does not learn of it in time.
inline std::string batch_has_unknown_outcome() {
  constexpr std::size_t kWrites = 5;
  QuietCluster world(Mode::kCp, 3, with_write_batches());
  const int leader = world.leader(), follower = (leader + 1) % 3;
  world.cluster.net->drop = [follower](int, int to, const auto&) { return to == follower; };
  std::vector<Reply> replies;
  for (std::size_t i = 0; i < kWrites; ++i) {
    world.cluster.node(follower).submit(request_of(redis_command({"incr", "n"})),
                                        [&](const Reply& reply) { replies.push_back(reply); });
  }
  REQUIRE(world.cluster.within(QuietCluster::kPatience, [&] { return replies.size() == kWrites; }));
  world.cluster.net->drop = nullptr;
  for (std::size_t i = 0; i < kWrites; ++i) {
    const Reply& reply = replies[i];
    REQUIRE(reply.outcome == Outcome::kUnknown);
    REQUIRE(reply.write_id.sequence.value == replies[0].write_id.sequence.value + i);
    const std::optional<Reply> decided = world.insist(leader, OutcomeRequest{.id = reply.write_id});
    REQUIRE(decided);
    if (std::get<OutcomeResult>(decided->body).fate != Fate::kApplied) {
      return "an applied write counts as not applied";
    }
  }
  return "";
}

}  // namespace capstan::sim
