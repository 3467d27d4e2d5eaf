// Estimates the offset of each peer's wall clock, and decides whether the local clock is wrong.
//
// Samples are anchored to the monotonic clock, so every result reflects a step of the local wall
// clock at once. A step of a peer's clock shows with its next sample. This class reads no clock.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan {

inline constexpr Micros kDefaultMaxClockOffset = kSecond;

class ClockOffsets {
 public:
  static constexpr Micros kSampleLifetime = 10 * kSecond;

  struct Estimate {
    Micros offset = 0;  // the peer's wall clock minus the local one
    Micros error = 0;   // the true offset is within this distance
  };

  // Two clocks agree if their offset, less its error, is at most max_offset(). A majority is more
  // than half of the local clock and the peers that have a current sample.
  enum class Verdict : std::uint8_t {
    kUnmeasured,  // no peer has a current sample
    kAgreed,      // the local clock agrees with a majority
    kOutvoted,    // it does not, but the median clock does
    kDisputed,    // neither does, as with two nodes that disagree
  };
  struct Assessment {
    Verdict verdict = Verdict::kUnmeasured;
    Micros median = 0;        // offset of the median clock; of two, the earlier one
    Micros upper_median = 0;  // of two, the later one
  };

  explicit ClockOffsets(Micros max_offset = kDefaultMaxClockOffset) : max_offset_(max_offset) {}

  // `error` is half the round-trip time of the measurement.
  void record(MemberId peer, Micros offset, Now now, Micros error = 0);

  // Relative to `now.wall`. nullopt if the peer has no sample younger than kSampleLifetime.
  std::optional<Estimate> estimate(MemberId peer, Now now) const;
  // Whether the peer has a current sample that disagrees with the local clock.
  bool exceeds(MemberId peer, Now now) const;
  Assessment assess(Now now) const;

  Micros max_offset() const { return max_offset_; }
  // Counts the calls of record(), so that a caller can cache an assessment.
  std::uint64_t samples() const { return samples_; }

 private:
  struct Sample {
    Micros origin = 0;  // the peer's wall clock minus the local monotonic clock
    Micros error = 0;
    Micros taken = 0;  // monotonic
  };

  bool agree(const Estimate& a, const Estimate& b) const;

  Micros max_offset_;
  std::map<MemberId, Sample> peers_;
  std::uint64_t samples_ = 0;
};

}  // namespace capstan
