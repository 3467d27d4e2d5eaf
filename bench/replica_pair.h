#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "ap/replica/replica.h"
#include "ap/wire/packed.h"
#include "core/storage/memory_base.h"
#include "core/util/check.h"

namespace capstan::ap {

inline constexpr int kBatch = 64;  // writes a turn, and so a delta

// Two replicas that hear each other; what one writes is handed to the other when asked.
struct Pair {
  Pair() {
    for (std::size_t i = 0; i < 2; ++i) {
      ReplicaOptions options;
      options.member = {i + 1};
      options.node = {i + 1};
      options.peers = {{2 - i}};
      replicas[i].emplace(options, tables[i]);
      replicas[i]->recover({});
      replicas[i]->peer_heard({2 - i}, true);
      turn(i);
    }
    // A replica pushes nothing until its peer's heartbeat names it.
    for (const std::size_t i : {0U, 1U, 0U, 1U}) {
      replicas[i]->receive({2 - i}, replicas[1 - i]->beat({i + 1}));
      turn(i);
    }
  }
  // Ends a turn of replica i; its delta, if it wrote.
  std::optional<Delta> turn(std::size_t i) {
    replicas[i]->begin_turn(1'790'000'000 * kSecond + ++turns * kMillisecond);
    std::optional<Delta> out;
    Ready ready = replicas[i]->take_ready();
    if (ready.number != 0) replicas[i]->persisted(ready.number);
    for (auto& [to, body] : ready.send_now) {
      if (Delta* delta = std::get_if<Delta>(&body)) {
        // It travels packed; decoding is another benchmark's.
        Result<Body> whole = unpack(Kind::kDelta, delta->packed);
        CAPSTAN_ASSERT(whole.has_value());
        out = std::get<Delta>(*std::move(whole));
      }
    }
    return out;
  }
  Delta write_batch(std::size_t i, std::uint64_t first_key) {
    for (std::uint64_t k = 0; k < kBatch; ++k) {
      replicas[i]->write("key-" + std::to_string(10'000'000 + first_key + k),
                         std::string(256, 'v'));
    }
    return close_batch(i);
  }
  Delta close_batch(std::size_t i) {
    // The peer says what it has, so that the window of the push stays open.
    replicas[i]->receive({2 - i}, replicas[1 - i]->beat({i + 1}));
    std::optional<Delta> delta = turn(i);
    CAPSTAN_ASSERT(delta && delta->updates.size() == kBatch);
    return *std::move(delta);
  }
  void deliver(std::size_t to, Delta delta) {
    replicas[to]->receive({2 - to}, std::move(delta));
    turn(to);
  }

  MemoryBase base;  // stays empty
  Table tables[2] = {Table(base), Table(base)};
  std::optional<Replica> replicas[2];
  std::int64_t turns = 0;
};

}  // namespace capstan::ap
