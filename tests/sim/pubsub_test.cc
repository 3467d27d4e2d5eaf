#include <doctest/doctest.h>

#include <string>
#include <vector>

#include "net/pubsub/broker.h"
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

// Two brokers with a link. The receiver can subscribe to kNews.
struct BrokerPair : pubsub::Subscriber {
  static constexpr MemberId kPeer{1};
  static inline const pubsub::Topic kNews{.name = "news"};

  BrokerPair() { link(); }
  ~BrokerPair() override {
    if (is_subscribed) receiver.unsubscribe(kNews, *this);
  }
  void on_message(const pubsub::Topic& /*topic*/, ByteView /*channel*/, ByteView payload) override {
    received.emplace_back(payload);
  }

  void link() {
    sender.link_up(kPeer);
    receiver.link_up(kPeer);
    exchange();
  }
  void subscribe() {
    receiver.subscribe(kNews, *this);
    is_subscribed = true;
  }
  void pass(pubsub::Broker& from, pubsub::Broker& to, int copies) const {
    from.flush(now, [&](MemberId /*peer*/, const std::string& frame) {
      for (int copy = 0; copy < copies; ++copy) REQUIRE(to.receive(kPeer, frame));
    });
  }
  void exchange() {
    for (int round = 0; round < 10; ++round, now += kSecond) {
      pass(sender, receiver, 1);
      pass(receiver, sender, 1);
    }
  }

  pubsub::Broker sender{nullptr}, receiver{nullptr};
  std::vector<std::string> received;
  Micros now = 0;
  bool is_subscribed = false;
};

TEST_CASE_FIXTURE(BrokerPair, "pub/sub: a duplicated frame is delivered once") {
  subscribe();
  sender.publish("news", "a");
  pass(sender, receiver, 2);
  CHECK(received == std::vector<std::string>{"a"});
}

TEST_CASE_FIXTURE(BrokerPair, "pub/sub: a lost subscription is sent again") {
  subscribe();
  pass(receiver, sender, 0);
  exchange();
  CHECK(sender.count(kNews) == 1);
}

TEST_CASE_FIXTURE(BrokerPair, "pub/sub: a new link carries the existing subscriptions") {
  subscribe();
  link();
  CHECK(sender.count(kNews) == 1);
}

TEST_CASE_FIXTURE(BrokerPair, "pub/sub: publishers wait for a full window until its peer stalls") {
  sender.publish("news", std::string(pubsub::Link::kWindowBytes, 'x'));
  pass(sender, receiver, 0);
  CHECK(sender.is_congested());
  now += pubsub::Link::kStallTime;
  pass(sender, receiver, 0);
  CHECK_FALSE(sender.is_congested());
}

TEST_CASE_FIXTURE(BrokerPair, "pub/sub: both nodes adopt the higher of two early settings") {
  sender.raise_setting("s", 2);
  receiver.raise_setting("s", 1);
  sender.share_settings();
  receiver.share_settings();
  pass(receiver, sender, 1);
  exchange();
  CHECK(sender.setting("s") == 2);
  CHECK(receiver.setting("s") == 2);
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
