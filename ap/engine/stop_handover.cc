#include "ap/engine/stop_handover.h"

#include <algorithm>
#include <utility>

#include "ap/engine/mutants.h"

namespace capstan::ap {

bool StopHandover::is_over(std::uint64_t tick) {
  if (!held_) {
    held_ = replica_.vector();
    began_ = progressed_ = tick;
  }
  if (mutants::stop_keeps_writes) return true;
  // The replica still writes by itself, for example to restore salvaged data.
  if (!mutants::stop_keeps_repairs) {
    held_->raise(replica_.actor(), replica_.vector().of(replica_.actor()));
  }
  // A peer first stages a sync, then merges its buckets, and only then advances its version vector.
  std::uint64_t mark = unreplicated();
  if (!mutants::stop_during_long_sync) mark -= replica_.slices_delivered();
  if (mutants::stop_after_short_outage) reached_peer_ = false;
  for (const auto& [id, peer] : replica_.peers().all()) {
    reached_peer_ = reached_peer_ || peer.reachable;
    if (peer.reachable) mark += peer.ahead_hash;
  }
  if (std::exchange(progress_mark_, mark) != mark || replica_.is_sending()) progressed_ = tick;
  // The failure detector can still report a peer unreachable just after a partition has healed.
  const bool owes_writes = !replica_.handed_over() || unreplicated() > 0;
  if (owes_writes && tick - began_ < kAllPeersTicks) return false;
  const bool reaches_peer = std::ranges::any_of(replica_.peers().all(),
                                                [](const auto& at) { return at.second.reachable; });
  const bool is_safe =
      unreplicated() == 0 && !(reaches_peer && replica_.row_expiry().may_owe_contents(*held_));
  return !reached_peer_ || is_safe || tick - progressed_ >= kNoProgressTicks;
}

std::uint64_t StopHandover::unreplicated() const {
  if (!held_ || replica_.peers().all().empty()) return 0;
  VersionVector elsewhere;
  const auto& peers = replica_.peers().all();
  const bool all_count =
      mutants::stop_trusts_joiner ||
      std::ranges::none_of(peers, [this](const auto& at) { return has_joined_(at.first); });
  for (const auto& [id, peer] : peers) {
    if (all_count || has_joined_(id)) elsewhere.join(peer.claim.vector);
  }
  return elsewhere.lacks(*held_);
}

}  // namespace capstan::ap
