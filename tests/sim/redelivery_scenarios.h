// Directed scenarios for datatypes/redelivery.h. Each returns the violated rule, or "".
#pragma once

#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "tests/sim/quiet_cluster.h"

namespace capstan::sim {

inline std::vector<DataResult> array_reply(QuietCluster& world, int node,
                                           std::vector<std::string> command) {
  const Reply reply = world.insist(node, redis_command(std::move(command))).value_or(Reply{});
  const auto& result = std::get<DataResult>(std::get<TxnResult>(reply.body).responses.at(0).result);
  return std::get<std::vector<DataResult>>(result.value);
}

// The leader crashes with one acknowledged pop, one renewed pop and one pop without a reply.
inline std::string leader_crashes_during_deliveries() {
  QuietCluster world(Mode::kCp);
  const int leader = world.leader(), survivor = (leader + 1) % 3;
  REQUIRE(world.insist(leader, redis_command({"rpush", "q", "a", "b", "c", "d"})));
  const std::vector<std::string> pop{"redelivery.pop", "left", "1", "5000", "q"};
  const auto receipt = [&] {
    return std::get<std::string>(array_reply(world, leader, pop).at(2).value);
  };
  const auto list_after = [&](Micros delay) {
    world.cluster.wait(delay);
    std::string text;
    for (const DataResult& each : array_reply(world, survivor, {"lrange", "q", "0", "-1"})) {
      text += std::get<std::string>(each.value);
    }
    return text;
  };
  REQUIRE(world.insist(leader, redis_command({"redelivery.ack", "q", receipt()})));
  REQUIRE(world.insist(leader, redis_command({"redelivery.renew", "q", receipt(), "15000"})));
  world.cluster.net->drop = [leader](int, int to, const node::PeerMessage&) {
    return to == leader;
  };
  world.cluster.node(leader).submit(redis_command(pop), [](const Reply&) {});
  world.cluster.wait(50 * kMillisecond);
  world.cluster.node(leader).crash(false);
  if (list_after(2 * kSecond) != "d") return "an element returned before its deadline";
  if (list_after(6 * kSecond) != "cd") return "the pop without a reply did not return alone";
  return list_after(20 * kSecond) == "bcd" ? "" : "the renewed pop did not return once";
}

inline std::string delivery_begins_during_switch() {
  QuietCluster world(Mode::kCp);
  SimNode& node = world.cluster.node(0);
  REQUIRE(world.insist(0, QuietCluster::change(KeyspaceRequest::Action::kCreate, "s/", Mode::kCp)));
  REQUIRE(world.insist(0, redis_command({"rpush", "s/q", "a"})));
  const auto succeeds = [](const Reply& reply) { CHECK(reply.outcome == Outcome::kOk); };
  node.submit(QuietCluster::change(KeyspaceRequest::Action::kSwitch, "s/", Mode::kAp), succeeds);
  node.submit(redis_command({"redelivery.pop", "left", "1", "10000", "s/q"}), succeeds);
  world.cluster.wait(15 * kSecond);
  return array_reply(world, 0, {"lrange", "s/q", "0", "-1"}).size() == 1 ? "" : "the job is lost";
}

}  // namespace capstan::sim
