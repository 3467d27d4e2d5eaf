// The removal of expired increments is background work, and must not act as a client's write. Each
// scenario returns what went wrong, or nothing.
#pragma once

#include <array>
#include <cstddef>
#include <string>
#include <string_view>

#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {

// A type that is stored in counter slots. `@` stands for the key.
struct SlotType {
  std::string_view add, remove, read;
};

inline constexpr auto kSlotTypes = std::to_array<SlotType>({
    {"sadd @ m", "srem @ m", "smembers @"},
    {"incrby @ 5", "del @", "get @"},
    {"incrbyfloat @ 1.5", "del @", "get @"},
    {"hincrby @ n 5", "hdel @ n", "hgetall @"},
    {"zincrby @ 5 m", "zrem @ m", "zrange @ 0 -1 withscores"},
    {"rw.add @ m", "rw.rem @ m", "rw.members @"},
    {"flag.enable @", "flag.disable @", "flag.get @"},
    {"bounded.add @ 5", "del @", "exists @"},
    {"pfadd @ m", "del @", "exists @"},
    {R"(json.set @ $ {"n":1}; json.numincrby @ $.n 2)", "del @", "json.get @"},
});

// One key for each tick around the return of node 2, so that some key meets the clean-up.
class ReusedKeys {
 public:
  static constexpr int kKeys = 150;

  explicit ReusedKeys(SlotType type) : type_(type) { world.run(20); }

  std::string send(std::size_t node, std::string_view commands, int key) {
    std::string text(commands);
    for (std::size_t at = 0; (at = text.find('@')) != std::string::npos;) {
      text.replace(at, 1, "k" + std::to_string(key));
    }
    return redis(world, node, text);
  }

  // Node 2 must be unreachable, so that the expiry stays tentative.
  void expire_first_window(std::size_t writer) {
    for (int key = 0; key < kKeys; ++key) {
      send(writer, std::string(type_.add) + "; expire @ 1", key);
    }
    world.run(4 * kSecondTicks);
  }

  // Every key must read like one that was never written.
  std::string remains() {
    world.run(8 * kSecondTicks);
    if (world.run_until_equal(kSecondTicks) < 0) return "the nodes stay different";
    const std::string absent = send(0, type_.read, kKeys);
    for (int key = 0; key < kKeys; ++key) {
      const std::string got = send(static_cast<std::size_t>(key) % 3, type_.read, key);
      if (got != absent) return "k" + std::to_string(key) + " reads " + got;
    }
    return "";
  }

  EngineWorld world{3};

 private:
  SlotType type_;
};

// Node 0 writes the second window. Node 1 removes it while node 0 cleans up the first one.
inline std::string removal_meets_cleanup(SlotType type, std::size_t first_writer) {
  ReusedKeys keys(type);
  keys.world.crash(2);
  keys.expire_first_window(first_writer);
  for (int key = 0; key < ReusedKeys::kKeys; ++key) keys.send(0, type.add, key);
  keys.world.run(10);
  keys.world.start(2);
  for (int key = 0; key < ReusedKeys::kKeys; ++key, keys.world.run(1)) {
    keys.send(1, type.remove, key);
  }
  return keys.remains();
}

// Both sides of a partition write the second window, with deadlines around the heal.
inline std::string deadline_meets_cleanup(SlotType type) {
  ReusedKeys keys(type);
  keys.world.cut({{0, 1}, {2}});
  keys.expire_first_window(1);
  const Micros heal = keys.world.true_time() + 5 * kSecond;
  for (int key = 0; key < ReusedKeys::kKeys; ++key) {
    const Micros deadline = heal + 5 * kMillisecond * (key - ReusedKeys::kKeys / 3);
    const std::string write =
        std::string(type.add) + "; pexpireat @ " + std::to_string(deadline / kMillisecond);
    for (const std::size_t node : {0UZ, 2UZ}) keys.send(node, write, key);
  }
  while (keys.world.true_time() < heal) keys.world.run(1);
  keys.world.heal();
  return keys.remains();
}

}  // namespace capstan::ap::test
