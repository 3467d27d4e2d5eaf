#include <doctest/doctest.h>

#include "tests/sim/pubsub_world.h"

namespace capstan::sim {
namespace {

TEST_CASE("pub/sub: messages arrive at most once and in order, and the counts converge") {
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    CAPTURE(seed);
    std::string violated;
    for (const std::string& rule : PubSubWorld::run(seed)) violated += rule + ' ';
    CAPTURE(violated);
    REQUIRE(violated.empty());
  }
}

TEST_CASE("pub/sub: a damaged frame is rejected whole or decoded whole") {
  pubsub::NodeState state{.ready = true, .subscribers = {}};
  state.set({pubsub::Topic::Kind::kPattern, "news.*"}, 300);
  pubsub::Link sender(state);
  sender.publish("news", "first");
  sender.publish("news", "second");
  Rng random(1);
  int rejected = 0;
  for (const std::string& frame : sender.take_frames(0)) {
    for (int round = 0; round < 2000; ++round) {
      std::string damaged = frame.substr(0, 1 + random.below(2 * frame.size()));
      damaged[random.below(damaged.size())] = static_cast<char>(random.next());
      pubsub::Link receiver(state);
      int delivered = 0;
      if (receiver.receive(damaged, [&](ByteView, ByteView) { ++delivered; })) continue;
      ++rejected;
      CHECK(delivered == 0);
      CHECK_FALSE(receiver.remote().ready);
      CHECK(receiver.remote().subscribers.empty());
    }
  }
  CHECK(rejected > 1000);
}

}  // namespace
}  // namespace capstan::sim
