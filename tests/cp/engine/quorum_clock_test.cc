#include "cp/engine/quorum_clock.h"

#include <doctest/doctest.h>

using namespace capstan;

namespace {

std::optional<cp::WallTime> read_clocks(cp::QuorumClock& clock,
                                        const std::vector<std::optional<Micros>>& seconds,
                                        Micros monotonic = 0) {
  cp::Config config;
  for (std::uint64_t id = 1; id <= seconds.size(); ++id) config.voters.push_back({id});
  const auto reading = [&](MemberId voter) {
    return seconds[voter.value - 1].transform([](Micros s) { return s * kSecond; });
  };
  return clock.read(config, reading, monotonic);
}

}  // namespace

TEST_CASE("quorum clock: bounds, median and holdover") {
  constexpr auto kDown = std::nullopt;
  const auto between = [](Micros a, Micros b) { return cp::WallTime{a * kSecond, b * kSecond}; };
  cp::QuorumClock clock;
  CHECK(!read_clocks(clock, {100, kDown, kDown}));
  CHECK(read_clocks(clock, {900, 100, kDown}) == between(100, 900));
  CHECK(read_clocks(clock, {-5, 900, 100, 101, 99}) == between(100, 100));
  CHECK(read_clocks(clock, {907, 107, kDown}, 7 * kSecond) == between(107, 107));
  CHECK(read_clocks(clock, {907, 507, kDown}, 7 * kSecond) == between(507, 907));
}
