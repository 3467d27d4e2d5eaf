// Decides how long a replica that shuts down keeps serving its data to its peers. It does no I/O.
//
// The disk may be destroyed after the stop. The replica therefore waits until its peers hold every
// write that it had when the stop began, including the writes of other members, and every repair
// that it has written since. It waits as long as a peer makes progress, and also through a short
// outage of its links. Only a replica that has reached no peer since the stop began gives up early.
// All reachable peers get a moment to fetch its own writes. A replica with TTLs also fetches the
// writes of one peer, which may have freed the contents of a renewed key.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <utility>

#include "ap/replica/replica.h"

namespace capstan::ap {

class StopHandover {
 public:
  static constexpr std::uint64_t kAllPeersTicks = 50;
  static constexpr std::uint64_t kNoProgressTicks = 500;

  // The other members may never hear of a peer that has not joined, so its copy does not count
  // unless there are none.
  StopHandover(const Replica& replica, std::function<bool(MemberId)> has_joined)
      : replica_(replica), has_joined_(std::move(has_joined)) {}

  // The first call begins the handover. The replica must accept no more writes from clients.
  bool is_over(std::uint64_t tick);
  // Those of the writes that no peer has reported durable. It is 0 without peers.
  std::uint64_t unreplicated() const;

 private:
  const Replica& replica_;
  std::function<bool(MemberId)> has_joined_;
  std::optional<VersionVector> held_;
  std::uint64_t began_ = 0, progressed_ = 0;  // ticks
  std::uint64_t progress_mark_ = 0;
  bool reached_peer_ = false;
};

}  // namespace capstan::ap
