// Derives the offset between two wall clocks from one request and its response.
#pragma once

#include <algorithm>
#include <optional>

#include "core/time.h"

namespace capstan::net {

// The peer read `peer_wall` between the monotonic time `asked` and `now`. Of the offsets that this
// allows, the result is the one nearest to zero, so a slow link never resembles a wrong clock.
// Returns nullopt if the peer sent no valid time.
inline std::optional<Micros> measured_clock_offset(Micros peer_wall, Micros asked, Now now) {
  constexpr Micros kWallMax = Micros{1} << 61;
  if (peer_wall <= 0 || peer_wall > kWallMax || asked < 0 || asked > now.monotonic) {
    return std::nullopt;
  }
  const Micros lowest = peer_wall - now.wall;
  return std::clamp<Micros>(0, lowest, lowest + (now.monotonic - asked));
}

}  // namespace capstan::net
