#include "sim/node.h"

#include <doctest/doctest.h>

#include <memory>
#include <optional>
#include <string>

#include "sim/memory_store.h"
#include "tests/sim/sim_net.h"

namespace capstan::sim {
namespace {

// A node without peers. Each turn takes one task per source, and adds '|' to `trace`.
struct LoneNode final : Node {
  explicit LoneNode(World& world) : Node(world.time(), 0) {
    begin_life();
    node::MachineConfig config{.mode = Mode::kAp, .engine = {}, .order = {}};
    config.engine.self = {1};
    config.engine.members = {{config.engine.self, "n1"}};
    host(std::make_unique<node::Machine>(config, *store.base, *store.disk, *this, Recovered{}));
  }
  ~LoneNode() override { end_life(); }
  void say(char letter, int source) {
    post([this, letter](node::Machine&) { trace += letter; }, source);
  }
  std::optional<Micros> turn_delay() override { return 10; }
  void turn() override {
    take_inbox(1);
    trace += '|';
    if (!idle()) wake();
  }
  void deliver(int, node::PeerMessage) override {}
  void link_up(int) override {}
  void link_down(int) override {}
  void send(MemberId, node::PeerMessage) override {}
  using Node::end_life;

  MemoryStore store{.node = {1}};
  std::string trace;
};

TEST_CASE("sim node: tasks wait during a pause, keep their order per source, and end with it") {
  World world(1);
  Counters counters;
  LoneNode node(world);
  SimNet net(world, {}, counters, {&node});
  node.connect(net);
  node.say('a', 1);
  node.pause();
  node.say('b', 1);
  node.say('c', 2);
  world.run_until(100);
  CHECK(node.trace.empty());
  node.resume();
  world.run_until(200);
  node.say('d', 1);
  node.end_life();
  world.run_until(300);
  CHECK(node.trace == "ac|b|");
}

}  // namespace
}  // namespace capstan::sim
