#include "ap/engine/clock_guard.h"

#include <variant>

#include "ap/key/mutants.h"
#include "ap/wire/mutants.h"
#include "core/util/clock_offsets.h"

namespace capstan::ap {

using Evidence = ReplicaClock::Evidence;

bool carries_writes(const Body& body) {
  return std::holds_alternative<Delta>(body) || std::holds_alternative<Relayed>(body) ||
         std::holds_alternative<SyncSlice>(body) || std::holds_alternative<Want>(body);
}

void ClockGuard::start() {
  if (config_.clocks == nullptr || mutants::trust_clock) return replica_.close_provisional();
  clock_ = ReplicaClock(config_.clocks, replica_.trusted_stamp().wall());
  replica_.open_provisional();
}

void ClockGuard::begin_turn(Now system, const Context& context) {
  system_ = system;
  const bool alone = context.members == 1 && context.joined;
  if (alone) clock_.trust_wall_clock();
  ClockReading time = clock_.read(system);
  // Release 0.1.0 would never resolve a suspended TTL.
  if (time.earliest != time.now && config_.cluster_version() < ClusterVersion::k2) {
    time.earliest = time.now;
  }
  now_ = {system.monotonic, time.now};
  replica_.begin_turn(time);
  if (!replica_.provisional().is_open() || context.stopped) return;
  if (alone || (clock_.evidence() != Evidence::kNone && !replica_.provisional().any())) {
    verified_();
    replica_.close_provisional();
  }
}

void ClockGuard::begin_busy_turn(Now system) {
  now_ = {system.monotonic, now_.wall + system.monotonic - now_.monotonic};
  system_ = system;
}

bool ClockGuard::admits(const Body& body, const Context& context) {
  if (!replica_.provisional().is_open()) return true;
  begin_turn(system_, context);  // the connection's first measurement can be part of this turn
  if (!replica_.provisional().is_open()) return true;
  const auto* beat = std::get_if<Beat>(&body);
  if (beat == nullptr) return !carries_writes(body);

  // Release 0.1.0 gives no measurements, and cannot replay a write that lowers a timestamp.
  const bool upgraded = config_.cluster_version() >= ClusterVersion::k2;
  const bool measured = clock_.evidence() != Evidence::kNone;
  const bool conclusive = clock_.evidence() == Evidence::kMajority || context.members == 2;
  const Micros tolerance = config_.clocks->max_offset();
  const bool wrong = measured && replica_.needs_correction(tolerance);
  // More measurements and the cluster version usually follow the first heartbeat closely.
  if (!first_heartbeat_) first_heartbeat_ = now_.monotonic;
  const bool incomplete = measured ? wrong && !(upgraded && conclusive) : upgraded;
  if (incomplete && now_.monotonic - *first_heartbeat_ < kSecond) return false;

  // A correction writes to keys. A merge in parts needs no peer to finish.
  const bool merges = replica_.has_partial_merge() && !key_mutants::clock_corrected_between_parts;
  if (wrong && upgraded && merges) return false;

  if (!measured) clock_.trust_wall_clock();
  verified_();
  if (wrong && upgraded) replica_.correct_provisional(*beat, tolerance, conclusive);
  replica_.close_provisional();
  begin_turn(system_, context);
  return true;
}

}  // namespace capstan::ap
