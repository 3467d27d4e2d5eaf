// Directed scenarios of tentative expiry. Each returns what went wrong, or nothing.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>

#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {

inline std::uint64_t own_writes(EngineWorld& world, std::size_t node) {
  const Engine::Fingerprint state = world.engine(node).fingerprint();
  return state.vector.of(state.actor).value;
}

// The bytes of the cells in a node's last checkpoint.
inline std::size_t stored_cell_bytes(const EngineWorld& world, std::size_t node) {
  std::size_t bytes = 0;
  for (const auto& [name, cell] :
       world.base(node).contents().live[static_cast<std::size_t>(Space::kCell)]) {
    bytes += name.size() + cell.size();
  }
  return bytes;
}

inline std::string redis_at_quorum(EngineWorld& world, std::size_t node,
                                   const std::string& commands) {
  Request request;
  request.body = redis_txn(commands);
  request.levels = {ConsistencyLevel::kQuorum, ConsistencyLevel::kQuorum};
  const auto reply = world.submit_request(node, std::move(request));
  while (!*reply) world.run(1);
  return (*reply)->outcome == Outcome::kFailed ? "refused" : reply_text(**reply);
}

// Node 2 is cut off, misses the renewal of the hash `s`, and passes its old deadline.
inline void miss_renewal(EngineWorld& world, int ticks_after_deadline = 3 * kSecondTicks) {
  redis(world, 0, "hset s user ann; expire s 1");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "expire s 3600");
  world.run(50 + ticks_after_deadline);
}

inline std::string expect_everywhere(EngineWorld& world, const std::string& read,
                                     const std::string& expected) {
  world.heal();
  world.run(8 * kSecondTicks);
  if (world.run_until_equal(kSecondTicks) < 0) return "the nodes stay different";
  for (std::size_t node = 0; node < 3; ++node) {
    const std::string got = redis(world, node, read);
    if (got != expected) return "a node reads " + got;
  }
  return "";
}

inline std::string write_follows_missed_renewal() {
  EngineWorld world(3);
  miss_renewal(world);
  if (redis(world, 2, "hset s seen 1; hlen s") != "1; 1") return "the window is not empty";
  return expect_everywhere(world, "hgetall s", "seen 1 user ann");
}

inline std::string delete_follows_missed_renewal() {
  EngineWorld world(3);
  miss_renewal(world);
  redis(world, 2, "del s");
  return expect_everywhere(world, "hgetall s", "nil");
}

inline std::string refusal_follows_missed_renewal() {
  EngineWorld world(3);
  miss_renewal(world, 2);
  const std::uint64_t before = own_writes(world, 2);
  redis(world, 2, "hsetnx s seen 1");
  return own_writes(world, 2) == before ? "" : "the refused command has written";
}

// Node 2 gets the renewal while the others have no room for its marks.
inline std::string read_precedes_restored_contents() {
  EngineWorld world(3);
  miss_renewal(world);
  world.exhaust_wal(0, true);
  world.exhaust_wal(1, true);
  world.heal();
  world.run(kSecondTicks);
  Request request;
  request.body = redis_txn("hgetall s");
  request.levels.read = ConsistencyLevel::kQuorum;
  const auto reply = world.submit_request(2, std::move(request));
  world.run(kSecondTicks);
  world.exhaust_wal(0, false);
  world.exhaust_wal(1, false);
  world.run(3 * kSecondTicks);
  return *reply && reply_text(**reply) == "user ann" ? "" : "the read misses the contents";
}

// Node 2 renews alone, and stops before it has answered the marks of the others.
inline std::string renewing_node_stops_during_heal() {
  EngineWorld world(3);
  redis(world, 0, "hset s user ann; expire s 1");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "expire s 3600");
  world.run(4 * kSecondTicks);
  world.exhaust_wal(2, true);
  world.heal();
  world.run(kSecondTicks);
  world.crash(2);
  world.run(kSecondTicks);
  if (redis_at_quorum(world, 0, "hgetall s") != "nil") return "the majority does not serve the key";
  world.start(2);
  world.exhaust_wal(2, false);
  return expect_everywhere(world, "hgetall s", "user ann");
}

inline std::string cache_runs_while_member_is_away() {
  constexpr std::size_t kValueBytes = 10'000;
  EngineWorld world(3);
  world.crash(2);
  for (std::size_t i = 0; i < 100; ++i) {
    const std::string key = "k" + std::to_string(i), value(kValueBytes, 'v');
    redis(world, i % 2, (i % 4 < 2 ? "hset " + key + " f " : "set " + key + " ") + value);
    redis(world, i % 2, "pexpire " + key + " 300");
    world.run(2);
  }
  world.run(4 * kSecondTicks);
  for (std::size_t node = 0; node < 2; ++node) {
    if (stored_cell_bytes(world, node) > 5 * kValueBytes) return "the values are still stored";
  }
  world.start(2);
  world.run(10 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) {
    if (stored_cell_bytes(world, node) > 0) return "marks or tombstones stay";
  }
  return "";
}

}  // namespace capstan::ap::test
