// Derives the offset between two wall clocks from one request and its response.
#pragma once

#include <optional>

#include "core/util/clock_offsets.h"
#include "core/util/time.h"

namespace capstan::net {

// The peer read `peer_wall` between the monotonic time `asked` and `now`. The error is half of
// that interval, so a slow link never resembles a wrong clock.
// Returns nullopt if the peer sent no valid time.
inline std::optional<ClockOffsets::Estimate> measured_clock_offset(Micros peer_wall, Micros asked,
                                                                   Now now) {
  constexpr Micros kWallMax = Micros{1} << 61;
  if (peer_wall <= 0 || peer_wall > kWallMax || asked < 0 || asked > now.monotonic) {
    return std::nullopt;
  }
  const Micros error = (now.monotonic - asked + 1) / 2;
  return ClockOffsets::Estimate{peer_wall - now.wall + error, error};
}

}  // namespace capstan::net
