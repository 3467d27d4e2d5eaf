#include "core/util/clock_offsets.h"

#include <algorithm>
#include <cstdlib>
#include <vector>

namespace capstan {

void ClockOffsets::record(MemberId peer, Micros offset, Now now, Micros error) {
  constexpr Micros kLimit = Micros{1} << 58;  // 9,000 years: sums of offsets cannot overflow
  ++samples_;
  std::erase_if(peers_, [&](const auto& entry) {
    return now.monotonic - entry.second.taken >= kSampleLifetime;
  });
  peers_[peer] = {.origin = now.wall - now.monotonic + std::clamp(offset, -kLimit, kLimit),
                  .error = std::clamp<Micros>(error, 0, kLimit),
                  .taken = now.monotonic};
}

std::optional<ClockOffsets::Estimate> ClockOffsets::estimate(MemberId peer, Now now) const {
  const auto at = peers_.find(peer);
  if (at == peers_.end() || now.monotonic - at->second.taken >= kSampleLifetime) {
    return std::nullopt;
  }
  return Estimate{at->second.origin + now.monotonic - now.wall, at->second.error};
}

bool ClockOffsets::agree(const Estimate& a, const Estimate& b) const {
  return std::abs(a.offset - b.offset) - a.error - b.error <= max_offset_;
}

bool ClockOffsets::exceeds(MemberId peer, Now now) const {
  const std::optional<Estimate> theirs = estimate(peer, now);
  return theirs && !agree(*theirs, {});
}

ClockOffsets::Assessment ClockOffsets::assess(Now now) const {
  std::vector<Estimate> clocks{Estimate{}};
  for (const auto& [peer, sample] : peers_) {
    if (const auto theirs = estimate(peer, now)) clocks.push_back(*theirs);
  }
  if (clocks.size() == 1) return {};
  std::ranges::stable_sort(clocks, {}, &Estimate::offset);
  const auto has_majority = [&](const Estimate& clock) {
    const auto agreeing =
        std::ranges::count_if(clocks, [&](const Estimate& other) { return agree(clock, other); });
    return 2 * agreeing > std::ssize(clocks);
  };
  const Estimate& median = clocks[(clocks.size() - 1) / 2];
  const Micros upper = clocks[clocks.size() / 2].offset;
  if (has_majority({})) return {Verdict::kAgreed, median.offset, upper};
  return {has_majority(median) ? Verdict::kOutvoted : Verdict::kDisputed, median.offset, upper};
}

}  // namespace capstan
