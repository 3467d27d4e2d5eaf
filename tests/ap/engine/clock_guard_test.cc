#include "ap/engine/clock_guard.h"

#include <doctest/doctest.h>

#include "core/storage/memory_base.h"
#include "core/util/clock_offsets.h"

namespace capstan::ap {

TEST_CASE("clock guard: without a measurement, replication waits one second after a heartbeat") {
  const ClockOffsets offsets;
  EngineConfig config;
  config.clocks = &offsets;
  MemoryBase base;
  Table table(base);
  Replica replica({}, table);
  ClockGuard guard(config, replica, [] {});
  guard.start();
  for (const Micros now : {kSecond, 2 * kSecond - 1, 2 * kSecond}) {
    guard.begin_turn({now, now}, {.members = 3});
    CHECK(guard.admits(Ask{}, {.members = 3}));
    CHECK(!guard.admits(Delta{}, {.members = 3}));
    CHECK(guard.admits(Beat{}, {.members = 3}) == (now == 2 * kSecond));
  }
  CHECK(guard.admits(Delta{}, {.members = 3}));
}

}  // namespace capstan::ap
