// Two channels on a connection that the test controls. A list per stream is the model.
#include "net/peer/channel.h"

#include <doctest/doctest.h>

#include <cstddef>
#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "core/util/coding.h"
#include "core/util/random.h"

namespace capstan::net {
namespace {

struct ChannelPair {
  explicit ChannelPair(Channel::Options options = {})
      : sender(options, [this](FrameKind kind, std::string payload) {
          wire.push_back({kind, std::move(payload)});
        }) {}

  // Returns false if the connection is empty.
  bool deliver_one() {
    if (wire.empty()) return false;
    const Channel::Message frame = std::move(wire.front());
    wire.pop_front();
    now += 100;
    if (frame.kind == FrameKind::kPing) {
      sender.on_pong(Reader(frame.payload).u64(), now);
    } else if (frame.kind != FrameKind::kFragment) {
      received.push_back(frame.payload);
    } else {
      const auto message = receiver.on_fragment(frame.payload);
      REQUIRE(message.has_value());
      if (const auto& complete = *message) received.push_back(complete->payload);
    }
    return true;
  }
  void deliver_all() {
    while (deliver_one()) {
    }
  }

  Micros now = kSecond;
  std::deque<Channel::Message> wire;
  std::vector<std::string> received;
  Channel sender;
  Channel receiver{{}, [](FrameKind, const std::string&) {}};
};

constexpr StreamId kFirstStream{{1}, StreamKind::kPushes}, kSecondStream{{300}, StreamKind::kLog};

TEST_CASE("channel: each stream delivers its messages in order, apart from the cancelled ones") {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    ChannelPair pair({.fragments = seed % 4 != 0});
    std::map<char, std::vector<std::string>> sent;  // by the first byte, which names the stream
    std::map<char, std::size_t> cancelled_below;
    for (int step = 0; step < 100; ++step) {
      const std::uint64_t number = rng.below(3);
      const StreamId stream{{number}, StreamKind::kPushes};
      const auto name = static_cast<char>('a' + number);
      if (rng.chance(0.03)) {
        pair.sender.cancel(stream);
        cancelled_below[name] = sent[name].size();
      } else if (rng.chance(0.4)) {
        std::string message = name + std::to_string(step);
        for (std::size_t size = 1ULL << rng.below(17); message.size() < size;) {
          put_u64(message, rng.next());
        }
        sent[name].push_back(message);
        REQUIRE(pair.sender.send(stream, FrameKind::kAp, message, pair.now));
      } else {
        pair.deliver_one();
      }
    }
    pair.deliver_all();
    CHECK(pair.sender.queued_bytes() == 0);
    CHECK(!pair.receiver.is_receiving());
    for (const auto& [name, messages] : sent) {
      std::size_t next = 0;
      for (const std::string& message : pair.received) {
        if (message.front() != name) continue;
        while (next < cancelled_below[name] && messages[next] != message) ++next;
        REQUIRE(next < messages.size());
        CHECK(messages[next++] == message);
      }
      CHECK(std::max(next, cancelled_below[name]) == messages.size());
    }
  }
}

TEST_CASE("channel: a waiting stream is announced at once, and takes its turn") {
  ChannelPair pair;
  pair.sender.send(kFirstStream, FrameKind::kAp, std::string(1'000'000, 'a'), pair.now);
  CHECK(pair.sender.in_flight_bytes() < 2 * CongestionWindow::kFirstBytes);
  pair.sender.send(kSecondStream, FrameKind::kCp, "small", pair.now);
  for (const Channel::Message& frame : std::exchange(pair.wire, {})) {
    if (frame.kind == FrameKind::kFragment) {
      REQUIRE(pair.receiver.on_fragment(frame.payload).has_value());
    } else {
      pair.wire.push_back(frame);
    }
  }
  CHECK(pair.receiver.stream(kFirstStream, pair.now).arriving);
  CHECK(pair.receiver.stream(kSecondStream, pair.now).arriving);
  CHECK(pair.sender.stream(kSecondStream, pair.now).queued_bytes == 5);
  pair.deliver_all();
  REQUIRE(pair.received.size() == 2);
  CHECK(pair.received.front() == "small");
}

TEST_CASE("channel: a full stream drops its own messages only, and one of any size fits") {
  ChannelPair pair({.queue_bytes_max = 100'000});
  CHECK(pair.sender.send(kFirstStream, FrameKind::kAp, std::string(1'000'000, 'a'), pair.now));
  CHECK(!pair.sender.send(kFirstStream, FrameKind::kAp, "b", pair.now));
  CHECK(pair.sender.send(kSecondStream, FrameKind::kCp, "c", pair.now));
}

TEST_CASE("channel: a later pong replaces the lost ones") {
  ChannelPair pair;
  pair.sender.send(kFirstStream, FrameKind::kAp, std::string(100'000, 'a'), pair.now);
  std::erase_if(pair.wire, [](const auto& frame) { return frame.kind == FrameKind::kPing; });
  pair.deliver_all();
  CHECK(pair.sender.is_blocked());
  CHECK(pair.sender.stream(kFirstStream, pair.now + kSecond).round_trip >= kSecond);
  pair.sender.on_pong(pair.sender.stamp_ping(pair.now), pair.now);
  pair.deliver_all();
  CHECK(pair.received.size() == 1);
}

TEST_CASE("channel: invalid fragments are errors, and memory stays bounded") {
  const auto fragment = [](std::uint64_t group, std::uint8_t flags, std::size_t size) {
    std::string out;
    put_u8(out, 17);
    put_u8(out, flags);
    put_varint(out, group);
    put_u8(out, 2);
    return out + std::string(size, 'x');
  };
  CHECK(ChannelPair().receiver.on_fragment("").error().code == ErrorCode::kMalformed);
  CHECK(ChannelPair().receiver.on_fragment(fragment(1, 4, 0)).error().code ==
        ErrorCode::kMalformed);
  ChannelPair large;
  CHECK(large.receiver.on_fragment(fragment(1, 2, kFrameBytesMax)).has_value());
  CHECK(large.receiver.on_fragment(fragment(1, 2, 1)).error().code == ErrorCode::kTooLarge);
  ChannelPair many;
  std::uint64_t streams = 0;
  while (streams < 10'000 && many.receiver.on_fragment(fragment(streams, 2, 0))) ++streams;
  CHECK(streams >= 4 * (kKeyspacesMax + 1));
  CHECK(streams < 1000);
}

TEST_CASE("congestion window: a busy event loop is no queue") {
  for (const bool is_host : {false, true}) {
    CongestionWindow window;
    window.take({.round_trip = 100}, 0);
    for (int i = 1; i <= 2; ++i) {
      window.take({.round_trip = 100 * kMillisecond,
                   .host_delay = is_host ? 100 * kMillisecond : 0,
                   .confirmed = window.bytes(),
                   .in_flight = window.bytes()},
                  i * (100 * kMillisecond));
    }
    CHECK(window.bytes() ==
          (is_host ? 4 * CongestionWindow::kFirstBytes : CongestionWindow::kLeastBytes));
    CHECK(window.is_congested() == !is_host);
  }
}

TEST_CASE("congestion window: a wrong clock excuses only a short queue") {
  for (const Micros step : {-3600 * kSecond, 3600 * kSecond}) {
    CongestionWindow window;
    window.take({.round_trip = 100, .outward = 0}, 0);
    for (int i = 1; i <= 20; ++i) {
      window.take({.round_trip = 100 * kMillisecond,
                   .confirmed = window.bytes(),
                   .in_flight = window.bytes(),
                   .outward = i * step},
                  i * (100 * kMillisecond));
      if (window.is_paused()) break;
    }
    CHECK(window.bytes() == CongestionWindow::kLeastBytes);
  }
}

TEST_CASE("congestion window: an unused window decays") {
  CongestionWindow window;
  Micros now = 0;
  for (int i = 0; i < 20; ++i) {
    window.take({.round_trip = 100, .confirmed = window.bytes(), .in_flight = window.bytes()},
                now += 100);
  }
  CHECK(window.bytes() == CongestionWindow::kMostBytes);
  for (int i = 0; i < 12; ++i) window.take({.round_trip = 100}, now += kSecond);
  CHECK(window.bytes() == CongestionWindow::kIdleBytes);
}

TEST_CASE("transfer timer: only time without data in transit counts") {
  TransferTimer timer(0);
  CHECK(!timer.has_expired(60 * kSecond, {.queued_bytes = 1}, kSecond));
  CHECK(!timer.has_expired(120 * kSecond, {.arriving = true}, kSecond));
  CHECK(timer.idle_time() == 0);
  CHECK(!timer.has_expired(121 * kSecond, {.round_trip = kSecond}, kSecond));
  CHECK(timer.has_expired(123 * kSecond, {.round_trip = kSecond}, kSecond));
  CHECK(timer.idle_time() == 3 * kSecond);
  for (int i = 0; i < 10; ++i) timer.back_off();
  timer.restart(200 * kSecond);
  CHECK(!timer.has_expired(207 * kSecond, {}, kSecond));
  CHECK(timer.has_expired(208 * kSecond, {}, kSecond));
  timer.progressed(300 * kSecond);
  CHECK(timer.has_expired(301 * kSecond, {}, kSecond));
}

}  // namespace
}  // namespace capstan::net
