// The wall time that a majority of the voters confirms.
//
// `earliest` is the latest time that a majority of the clocks has reached, and `latest` is the
// earliest time that a majority has not passed. Both majorities include a correct clock if only a
// minority is wrong, so the true time lies between them. With an odd number of voters, all
// reachable, both are the median.
//
// If the reachable clocks disagree, the last confirmed time continues on the monotonic clock.
#pragma once

#include <functional>
#include <optional>

#include "cp/raft/config.h"
#include "cp/state/command.h"

namespace capstan::cp {

class QuorumClock {
 public:
  // A voter's wall clock at this instant, or nullopt if it has not been measured.
  using Readings = std::function<std::optional<Micros>(MemberId)>;

  // Returns nullopt if a majority is neither measured now nor has agreed before.
  std::optional<WallTime> read(const Config& config, const Readings& readings, Micros monotonic);

 private:
  std::optional<WallTime> confirmed_;
  Micros confirmed_at_ = 0;
};

}  // namespace capstan::cp
