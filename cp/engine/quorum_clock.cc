#include "cp/engine/quorum_clock.h"

#include <algorithm>

#include "cp/raft/quorum.h"

namespace capstan::cp {
namespace {

constexpr Micros kClocksAgreeWithin = 500 * kMillisecond;

std::optional<WallTime> majority_bounds(const Config& config,
                                        const QuorumClock::Readings& readings) {
  // The largest distance from `origin` that a majority has. Index 0 stands for no reading.
  const auto majority_distance = [&](Micros origin) {
    const Index found = quorum_index(config, [&](MemberId voter) {
      const std::optional<Micros> reading = readings(voter);
      if (!reading) return Index{};
      const Micros distance = std::abs(std::clamp<Micros>(*reading, 0, kWallTimeMax) - origin);
      return Index{static_cast<std::uint64_t>(distance) + 1};
    });
    return static_cast<Micros>(found.value) - 1;
  };
  if (config.voters.empty()) return std::nullopt;
  const Micros earliest = majority_distance(0);
  if (earliest < 0) return std::nullopt;
  return WallTime{earliest, kWallTimeMax - majority_distance(kWallTimeMax)};
}

}  // namespace

std::optional<WallTime> QuorumClock::read(const Config& config, const Readings& readings,
                                          Micros monotonic) {
  const std::optional<WallTime> bounds = majority_bounds(config, readings);
  if (bounds && bounds->latest - bounds->earliest <= kClocksAgreeWithin) {
    confirmed_at_ = monotonic;
    return confirmed_ = bounds;
  }
  if (!confirmed_) return bounds;
  const Micros passed = monotonic - confirmed_at_;
  const WallTime continued{std::min(confirmed_->earliest + passed, kWallTimeMax),
                           std::min(confirmed_->latest + passed, kWallTimeMax)};
  const bool refuted = bounds && (continued.latest < bounds->earliest - kClocksAgreeWithin ||
                                  continued.earliest > bounds->latest + kClocksAgreeWithin);
  return refuted ? bounds : continued;
}

}  // namespace capstan::cp
