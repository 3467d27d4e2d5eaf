// Directed scenarios for node/machine/cold_requests.h. Each returns the violated rule, or "".
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "core/api/reply_gate.h"
#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

// Node 0 has only the key "hot" in memory. Its loads complete only in finish_loads().
class ColdNode {
 public:
  struct Connection final : ReplyGate {
    State admit_reply() override { return State::kOpen; }
    void add_output(std::ptrdiff_t /*bytes*/) override {}
  };

  explicit ColdNode(Mode mode) : world(mode) {
    for (const char* key : {"hot", "cold"}) REQUIRE(world.insist(0, PutRequest{key, "old"}));
    REQUIRE(world.insist(0, redis_command({"hset", "hash", "f", "1", "g", "2"})));
    REQUIRE(world.insist(0, redis_command({"set", "timed", "1", "px", "900000"})));
    world.cluster.wait(5 * kSecond);  // for the checkpoints
    base().evict();
    send("", RangeRequest{.range = {"hot", ""}});
    send("", redis_command({"hget", "hot", "f"}));
    finish_loads();
  }

  MemoryBase& base() {
    return dynamic_cast<MemoryBase&>(
        world.cluster.node(0).machine()->groups().default_group().store->base());
  }
  // The reply appends `name` to `answered`, with a "!" if it is a refusal.
  void send(const std::string& name, RequestBody body, std::shared_ptr<ReplyGate> gate = {}) {
    Request request = request_of(std::move(body));
    request.caller = kRootUser;
    request.caller.gate = std::move(gate);
    world.cluster.node(0).submit(std::move(request), [this, name](const Reply& reply) {
      answered += reply.outcome == Outcome::kFailed ? name + "!" : name;
    });
    world.cluster.wait(100 * kMillisecond);
  }
  void finish_loads() {
    while (base().is_loading()) {
      base().finish_loads();
      world.cluster.wait(100 * kMillisecond);
    }
  }

  std::string answered;
  QuietCluster world;
};

inline std::string hot_read_passes_cold_reads(Mode mode) {
  ColdNode node(mode);
  const auto connection = std::make_shared<ColdNode::Connection>();
  node.world.cluster.wait(2 * kSecond);  // periodic work reads its own rows
  const std::uint64_t faults = node.base().page_faults();
  node.send("c", RangeRequest{.range = {"cold", ""}}, connection);
  node.send("c", RangeRequest{.range = {"timed", ""}}, connection);
  node.send("c", redis_command({"hmget", "hash", "f", "g"}), connection);
  node.send("h", RangeRequest{.range = {"hot", ""}}, connection);
  if (node.answered != "h") return "before the loads, the replies were " + node.answered;
  node.finish_loads();
  if (node.answered != "hccc") return "after the loads, the replies were " + node.answered;
  return node.base().page_faults() == faults ? "" : "a read waited for the disk";
}

inline std::string writes_keep_their_order(Mode mode) {
  ColdNode node(mode);
  const auto connection = std::make_shared<ColdNode::Connection>();
  node.send("", PutRequest{"hot", "old"});
  node.finish_loads();
  node.send("1", PutRequest{"absent", "new"}, connection);
  node.send("2", PutRequest{"hot", "new"}, connection);
  node.send("x", PutRequest{"hot", "other"}, std::make_shared<ColdNode::Connection>());
  node.finish_loads();
  return node.answered == "x12" ? "" : "the order was " + node.answered;
}

}  // namespace capstan::sim
