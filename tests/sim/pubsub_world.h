// Simulates the pub/sub brokers of four nodes, with partitions, restarts, and frames that are lost,
// duplicated and reordered. The faults end halfway through a schedule.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/util/random.h"
#include "net/pubsub/broker.h"
#include "net/resp/resp_text.h"
#include "sim/network.h"

namespace capstan::sim {

class PubSubWorld {
 public:
  using Violations = std::set<std::string>;

  static Violations run(std::uint64_t seed) {
    PubSubWorld world(seed);
    world.run_faults();
    world.check_counts();
    world.check_delivery();
    return world.violations_;
  }

 private:
  using Topic = pubsub::Topic;
  static constexpr int kNodes = 4, kChannels = 6;
  static constexpr std::size_t kPayloadMax = 40'000;

  static MemberId member(int node) { return {static_cast<std::uint64_t>(node) + 1}; }
  // The last topic is a pattern that matches every channel.
  static Topic topic(std::int64_t index) {
    if (index == kChannels) return {Topic::Kind::kPattern, "c*"};
    return {Topic::Kind::kChannel, "c" + std::to_string(index)};
  }

  struct Host final : Port, pubsub::Subscriber {
    PubSubWorld* world = nullptr;
    std::unique_ptr<pubsub::Broker> broker;
    std::set<Topic> topics;
    bool ready = false;
    std::uint64_t setting = 0;                                  // the last value that it had
    std::map<std::pair<Topic::Kind, int>, std::uint64_t> last;  // message number, by publisher
    Micros last_uncongested = 0;

    void deliver(int, node::PeerMessage) override {}
    void link_up(int peer) override { broker->link_up(member(peer)); }
    void link_down(int peer) override { broker->link_down(member(peer)); }
    void on_message(const Topic& matched, ByteView, ByteView payload) override {
      Reader in(payload);
      std::uint64_t& previous = last[{matched.kind, in.u8()}];
      const std::uint64_t number = in.u64();
      world->expect(topics.contains(matched), "subscription");
      world->expect(std::exchange(previous, number) < number, "order");
      ++world->delivered_;
    }
  };

  struct Links final : Network {
    Links(VirtualTime& time, const std::vector<Port*>& ports) : Network(time, ports, false) {}
    Micros dial_time(int, int) override { return 20 * kMillisecond; }
    Micros silence_timeout() override { return 250 * kMillisecond; }
  };

  explicit PubSubWorld(std::uint64_t seed) : random_(seed) {
    for (int node = 0; node < kNodes; ++node) start(node);
  }

  Host& host(int node) { return hosts_[static_cast<std::size_t>(node)]; }
  int any_node() { return static_cast<int>(random_.below(kNodes)); }
  void expect(bool holds, const char* rule) {
    if (!holds) violations_.insert(rule);
  }

  void start(int node) {
    host(node).world = this;
    host(node).broker = std::make_unique<pubsub::Broker>(matches_glob);
    host(node).topics.clear();
    host(node).ready = false;
    host(node).setting = 0;
    links_.started(node);
  }

  void carry(int from, int to, const std::string& frame) {
    ++frames_;
    if (links_.blocked(from, to) || to == deaf_node_ || (faulty_ && random_.chance(0.1))) return;
    for (int copies = faulty_ && random_.chance(0.1) ? 2 : 1; copies > 0; --copies) {
      const Micros delay = faulty_ ? random_.between(1, 40 * kMillisecond) : delay_;
      queued_[{from, to}] += frame.size();
      expect(faulty_ || queued_[{from, to}] < pubsub::Link::kWindowBytes + 2 * kPayloadMax,
             "window");
      time_.after(delay, [this, from, to, frame, connection = links_.connection(from, to)] {
        queued_[{from, to}] -= frame.size();
        if (!links_.linked(from, to) || links_.connection(from, to) != connection) return;
        expect(host(to).broker->receive(member(from), frame), "format");
      });
    }
  }

  void advance(Micros span) {
    for (const Micros end = time_.now() + span; time_.now() < end;) {
      time_.run_until(time_.now() + 10 * kMillisecond);
      for (int node = 0; node < kNodes; ++node) {
        host(node).broker->tick(time_.now());
        host(node).broker->flush(time_.now(), [&](MemberId to, const std::string& frame) {
          carry(node, static_cast<int>(to.value) - 1, frame);
        });
        const std::uint64_t setting = host(node).broker->setting("s");
        expect(std::exchange(host(node).setting, setting) <= setting, "setting");
        if (!host(node).broker->is_congested()) host(node).last_uncongested = time_.now();
        expect(time_.now() - host(node).last_uncongested < 2 * kSecond, "availability");
      }
    }
  }

  std::uint64_t publish(int node, const Topic& channel, std::size_t bytes) {
    std::string payload;
    put_u8(payload, static_cast<std::uint8_t>(node));
    put_u64(payload, ++messages_);
    payload.resize(bytes);
    return host(node).broker->publish(channel.name, payload);
  }

  void act(int node) {
    Host& one = host(node);
    if (const Topic chosen = topic(random_.between(0, kChannels)); random_.chance(0.2)) {
      if (one.topics.erase(chosen) > 0) return one.broker->unsubscribe(chosen, one);
      one.topics.insert(chosen);
      one.broker->subscribe(chosen, one);
    } else if (random_.chance(0.05)) {
      one.ready = !one.ready;
      one.broker->set_ready(one.ready);
      one.broker->note_sentinel_client("client", time_.now());
    } else if (random_.chance(0.03)) {
      one.broker->raise_setting("s", one.broker->setting("s") + 1 + random_.below(9));
      if (random_.chance(0.3)) one.broker->share_settings();
    } else if (!one.broker->is_congested()) {
      publish(node, topic(random_.between(0, kChannels - 1)),
              random_.chance(0.5) ? kPayloadMax : 16);
    }
  }

  void run_faults() {
    // The links of this node stay up, but it receives no frame.
    deaf_node_ = random_.chance(0.3) ? any_node() : -1;
    for (int step = 0; step < 500; ++step) {
      const int node = any_node(), other = any_node();
      if (random_.chance(0.003)) {
        links_.died(node, false);
        start(node);
      } else if (node != other && random_.chance(0.02)) {
        links_.block(node, other);
        time_.after(random_.between(1, kSecond), [=, this] { links_.unblock(node, other); });
      }
      act(node);
      advance(1);
    }
    deaf_node_ = -1;
    for (Host& one : hosts_) one.broker->share_settings();
    advance(100 * kMillisecond);
    faulty_ = false;
    advance(10 * kSecond);
  }

  std::uint64_t subscribers(const Topic& wanted) const {
    std::uint64_t count = 0;
    for (const Host& one : hosts_) count += one.topics.count(wanted);
    return count;
  }

  void check_counts() {
    for (int node = 0; node < kNodes; ++node) {
      const pubsub::Broker& broker = *host(node).broker;
      for (int index = 0; index <= kChannels; ++index) {
        expect(broker.count(topic(index)) == subscribers(topic(index)), "convergence");
      }
      for (int peer = 0; peer < kNodes; ++peer) {
        expect(peer == node || broker.is_ready(member(peer)) == host(peer).ready, "convergence");
      }
      expect(host(node).setting == host(0).setting, "setting");
      expect(broker.names(Topic::Kind::kSentinelClient).empty(), "convergence");
    }
  }

  void check_delivery() {
    const int node = any_node();
    std::uint64_t expected = delivered_;
    for (int step = 0; step < 40; ++step) {
      if (host(node).broker->is_congested()) {
        advance(50 * kMillisecond);
        continue;
      }
      const Topic channel = topic(step % kChannels);
      const std::uint64_t receivers = subscribers(channel) + subscribers(topic(kChannels));
      expect(publish(node, channel, kPayloadMax) == receivers, "convergence");
      expected += receivers;
    }
    advance(2 * kSecond);
    expect(delivered_ == expected, "delivery");
    frames_ = 0;
    advance(kSecond);
    expect(frames_ == 0, "silence");
  }

  Rng random_;
  VirtualTime time_;
  std::array<Host, kNodes> hosts_;
  Links links_{time_, {&host(0), &host(1), &host(2), &host(3)}};
  const Micros delay_ = random_.between(1, 300 * kMillisecond);  // after the faults
  bool faulty_ = true;
  int deaf_node_ = -1;
  std::map<std::pair<int, int>, std::size_t> queued_;
  std::uint64_t messages_ = 0, delivered_ = 0, frames_ = 0;
  Violations violations_;
};

}  // namespace capstan::sim
