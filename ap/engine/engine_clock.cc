// Gives the replica its time, and ends its provisional writes at the first contact with a peer.
#include "ap/engine/deferred_expiry.h"
#include "ap/engine/engine_state.h"
#include "ap/wire/mutants.h"
#include "core/util/clock_offsets.h"

namespace capstan::ap {

using Evidence = ReplicaClock::Evidence;

void Engine::State::start_clock() {
  if (config.clocks == nullptr || mutants::trust_clock) return replica.close_provisional();
  clock = ReplicaClock(config.clocks, replica.trusted_stamp().wall());
  replica.open_provisional();
}

void Engine::State::read_clock() {
  const bool alone = present.size() == 1 && members.standing() == Standing::kMember;
  if (alone) clock.trust_wall_clock();
  ClockReading time = clock.read(system_now);
  // Release 0.1.0 would never resolve a suspended TTL.
  if (time.earliest != time.now && config.cluster_version() < ClusterVersion::k2) {
    time.earliest = time.now;
  }
  now = {system_now.monotonic, time.now};
  replica.begin_turn(time);
  if (!replica.provisional().is_open() || stop >= Stop::kMark) return;
  if (alone || (clock.evidence() != Evidence::kNone && !replica.provisional().any())) {
    resolve_deferred_expiry(replica, table);
    replica.close_provisional();
  }
}

bool Engine::State::clock_admits(const Body& body) {
  if (!replica.provisional().is_open()) return true;
  read_clock();  // the connection's first measurement can be part of this turn
  if (!replica.provisional().is_open()) return true;
  const auto* beat = std::get_if<Beat>(&body);
  if (beat == nullptr) return !carries_writes(body);

  // Release 0.1.0 gives no measurements, and cannot replay a write that lowers a timestamp.
  const bool upgraded = config.cluster_version() >= ClusterVersion::k2;
  const bool measured = clock.evidence() != Evidence::kNone;
  const bool conclusive = clock.evidence() == Evidence::kMajority || present.size() == 2;
  const Micros tolerance = config.clocks->max_offset();
  const bool wrong = measured && replica.needs_correction(tolerance);
  // More measurements and the cluster version usually follow the first heartbeat closely.
  if (!first_heartbeat) first_heartbeat = now.monotonic;
  const bool incomplete = measured ? wrong && !(upgraded && conclusive) : upgraded;
  if (incomplete && now.monotonic - *first_heartbeat < kSecond) return false;

  if (!measured) clock.trust_wall_clock();
  resolve_deferred_expiry(replica, table);
  if (wrong && upgraded) replica.correct_provisional(*beat, tolerance, conclusive);
  replica.close_provisional();
  read_clock();
  return true;
}

}  // namespace capstan::ap
