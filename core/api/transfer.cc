#include "core/api/transfer.h"

#include <utility>

#include "core/util/mutants.h"

namespace capstan {

std::size_t StreamState::message_bytes(std::size_t most) const {
  constexpr std::uint64_t kLeastBytes = std::uint64_t{32} << 10;
  if (bytes_per_second == 0 || mutants::message_size_fixed) return most;
  return std::min<std::uint64_t>(most, std::max(bytes_per_second, kLeastBytes));
}

bool TransferTimer::has_expired(Micros now, const StreamState& stream, Micros patience) {
  const Micros elapsed = now - std::exchange(polled_, now);
  if (stream.in_transit() && !mutants::timer_runs_in_transit) {
    since_ = now;
    return false;
  }
  idle_ += elapsed;
  // The last bytes and the answer each take up to a round trip.
  return now - since_ >= (patience << doublings_) + 2 * stream.round_trip;
}

}  // namespace capstan
