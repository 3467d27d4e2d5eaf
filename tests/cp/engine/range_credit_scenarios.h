// The share of a busy event loop that a long range gets. A scenario returns whether it was right.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/api/range_stream.h"
#include "cp/engine/range_scheduler.h"
#include "tests/cp/engine/rig.h"

namespace capstan::test {

// A follower streams 20 MB of values from its backend.
struct LongRange : FollowerRig {
  static constexpr int kKeys = 10'000, kValueBytes = 2000;

  LongRange() {
    for (int i = 0; i < kKeys; ++i) {
      apply(PutRequest{"k" + std::to_string(i), std::string(kValueBytes, 'v')});
    }
    machine.save({});
    REQUIRE(base.commit(*table.freeze()).has_value());
    table.reset();
    machine.load();
  }
  void start() {
    REQUIRE(!ranges.read(RangeRequest{.range = {"k", "l"}}, [] {}, reply));
    slices_after(0);
  }
  // Ends a turn with that many writes, and returns the number of slices in the next.
  int slices_after(int puts, Micros duration = 0) {
    for (int i = 0; i < puts; ++i) apply(PutRequest{"other", "v"});
    pass(duration);
    ranges.begin_turn();
    int slices = 0;
    while (const auto slice = reply.range->next()) {
      REQUIRE(!slice->value().last);
      ++slices;
    }
    return slices;
  }

  cp::RangeScheduler ranges{ctx};
  Reply reply;
};

inline bool busy_turn_earns_slices() {
  LongRange range;
  range.start();
  CHECK(range.slices_after(0) == 1);
  CHECK(range.slices_after(200) > 4);
  CHECK(range.slices_after(20'000) < 70);
  CHECK(range.slices_after(0) == 1);  // the slices earn nothing
  CHECK(range.slices_after(0, 10 * kSecond) < 70);
  return range.slices_after(0, 20 * kMillisecond) > 10;
}

// The backend counts as cold long after its pages have returned.
inline bool reloaded_pages_cost_nothing() {
  LongRange warm, reloaded;
  reloaded.base.evict();
  RangeResult all;
  REQUIRE(!reloaded.machine.read(RangeRequest{.range = {"k", "l"}}, all));
  REQUIRE(reloaded.base.is_cold());
  warm.start();
  reloaded.start();
  return reloaded.slices_after(5000) >= warm.slices_after(5000);
}

inline bool page_faults_end_a_turn() {
  LongRange range;
  range.base.evict();
  range.start();
  const std::uint64_t before = range.base.page_faults();
  CHECK(range.slices_after(5000) > 4);
  const std::uint64_t faults = range.base.page_faults() - before;
  return faults < 350 && range.slices_after(0, kSecond) == 1;
}

// Four clients read while long commands run in turn, each for `turns` turns of `duration`. Returns
// the number of slices of the slowest client after eight commands.
inline int slices_between_commands(int turns, Micros duration) {
  LongRange rig;
  std::array<Reply, 4> replies;
  std::array<int, 4> slices{};
  std::vector<std::size_t> woken;
  for (std::size_t i = 0; i < replies.size(); ++i) {
    const auto wake = [&woken, i] { woken.push_back(i); };
    REQUIRE(!rig.ranges.read(RangeRequest{.range = {"k", "l"}}, wake, replies[i]));
    wake();
  }
  const auto run_turn = [&] {
    rig.pass(duration);
    rig.ranges.begin_turn();
    for (const std::size_t i : std::exchange(woken, {})) {
      while (replies[i].range->next()) ++slices[i];
    }
  };
  for (int command = 0; command < 8; ++command) {
    REQUIRE(!rig.ctx.task.start([] { SlicedTask::count_work(SlicedTask::kSliceWork); }));
    for (int turn = 0; turn < turns; ++turn) run_turn();
    rig.ctx.task.finish();
    run_turn();
  }
  return std::ranges::min(slices);
}

inline bool ranges_keep_their_place() {
  return std::ranges::all_of(std::array{1, 2, 3, 7},
                             [](int turns) { return slices_between_commands(turns, 0) == 2; });
}

// Each command takes 20 ms, which is the credit for 15 slices.
inline bool ranges_keep_their_credit() { return slices_between_commands(100, 200) > 20; }

}  // namespace capstan::test
