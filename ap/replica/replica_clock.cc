#include "ap/replica/replica_clock.h"

#include <algorithm>
#include <cstdlib>

#include "core/util/clock_offsets.h"

namespace capstan::ap {

void ReplicaClock::trust_wall_clock() {
  trusted_ = true;
  evidence_ = Evidence::kNone;
}

void ReplicaClock::assess(Now now) {
  using Verdict = ClockOffsets::Verdict;
  samples_ = offsets_->samples();
  const ClockOffsets::Assessment peers = offsets_->assess(now);
  const Micros origin = now.wall - now.monotonic;
  wall_origin_ = origin;
  if (peers.verdict == Verdict::kAgreed || peers.verdict == Verdict::kOutvoted) {
    evidence_ = Evidence::kMajority;
    low_origin_ = high_origin_ = origin + (peers.verdict == Verdict::kAgreed ? 0 : peers.median);
  } else if (peers.verdict == Verdict::kDisputed && evidence_ != Evidence::kMajority) {
    evidence_ = Evidence::kDisputed;
    low_origin_ = origin + peers.median;
    high_origin_ = origin + peers.upper_median;
  }
}

ClockReading ReplicaClock::read(Now now) {
  if (!start_) start_ = now;
  const Micros uptime = now.monotonic - start_->monotonic;
  ClockReading out{.now = now.wall,
                   .earliest = now.wall,
                   .latest = now.wall,
                   .monotonic = now.monotonic,
                   .started = start_->wall,
                   .steady = start_->wall + uptime};
  if (offsets_ == nullptr) return out;
  const bool stepped = std::abs(now.wall - now.monotonic - wall_origin_) > offsets_->max_offset();
  if (stepped || samples_ != offsets_->samples()) assess(now);
  const auto wall_unless_far_from = [&](Micros time) {
    return std::abs(time - now.wall) <= offsets_->max_offset() ? now.wall : time;
  };
  if (evidence_ != Evidence::kNone) {
    out.now = out.earliest = wall_unless_far_from(low_origin_ + now.monotonic);
    out.latest = wall_unless_far_from(high_origin_ + now.monotonic);
  } else if (!trusted_) {
    const Micros at_least = wall_unless_far_from(stored_ + uptime);
    out.earliest = std::min(now.wall, at_least);
    out.latest = std::max(now.wall, at_least);
  }
  return out;
}

}  // namespace capstan::ap
