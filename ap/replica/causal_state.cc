#include "ap/replica/causal_state.h"

#include <algorithm>
#include <string>
#include <utility>

#include "ap/replica/cell.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/storage/incarnation.h"
#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {

void CausalState::restore(const SavedState& state) {
  vector_ = state.vector;
  ahead_ = {state.ahead.begin(), state.ahead.end()};
  clock_ = Hlc(state.clock);
}

void CausalState::save(SavedState& state) const {
  state.vector = vector_;
  state.ahead = ahead();
  state.clock = clock_.last();
}

Incarnation CausalState::last_incarnation(const VersionVector& vector) const {
  Incarnation last = 0;
  for (const auto& [actor, sequence] : vector.entries()) {
    if (actor.node == node_) last = actor.incarnation;
  }
  return last;
}

// Even a clean shutdown does not let the actor continue: the directory could be a copy, and the
// original could have issued more dots. (I1)
void CausalState::choose_actor(Incarnation start, Rng& rng) {
  const Incarnation last = last_incarnation(joined_vector());
  actor_ = {node_, start};
  if (start <= last) move_above(last, rng);
  if (mutants::reuse_actor) actor_.incarnation = 1;
}

// A peer that knows a higher incarnation of this node ignores the current one, so a node that
// started from an old copy must move above it. Its writes so far keep their dots, and peers pull
// them. A peer can know unissued dots of the current actor only if memory was rolled back too.
Incarnation CausalState::outdated_by(const VersionVector& seen, const Actor& known_as) const {
  if (mutants::reuse_actor) return 0;
  const Incarnation highest = std::max({actor_.incarnation, last_incarnation(seen),
                                        known_as.node == node_ ? known_as.incarnation : 0});
  return highest == actor_.incarnation && seen.of(actor_) <= head() ? 0 : highest;
}

void CausalState::move_above(Incarnation highest, Rng& rng) {
  CAPSTAN_ASSERT(highest >= actor_.incarnation);
  actor_.incarnation = incarnation_above(highest, rng.next());
}

BucketContext CausalState::context(Bucket bucket) const {
  const auto at = ahead_.find(bucket);
  return {vector_, at == ahead_.end() ? nullptr : &at->second};
}

std::uint64_t CausalState::ahead_hash() const {
  if (ahead_.empty()) return 0;
  std::string bytes;
  put_ahead(bytes, ahead());
  return xxh3(bytes) | 1;
}

VersionVector CausalState::joined_vector() const {
  VersionVector out = vector_;
  for (const auto& [bucket, vector] : ahead_) out.join(vector);
  return out;
}

bool CausalState::has_dependencies(const Delta& delta) const {
  if (mutants::fifo_only) return true;
  if (ahead_.empty() && delta.ahead.empty()) return vector_.covers(delta.deps);
  const auto has_seen = [&](const auto& at) { return context(at.first).covers(at.second); };
  return std::ranges::all_of(delta.ahead, has_seen) &&
         std::ranges::all_of(delta.updates, [&](const Update& update) {
           const BucketContext seen = context(bucket_of(update.key));
           return seen.covers(Dot{delta.origin, update.sequence}) || seen.covers(delta.deps);
         });
}

void CausalState::add(const Delta& delta) {
  vector_.raise(delta.origin, delta.last);
  drop_covered_buckets();
}

// A bucket gains coverage with its last cell, so the unfinished `end_bucket` gains none.
void CausalState::add(const SyncSlice& slice, const VersionVector& sender,
                      const VersionVector& complete) {
  for (std::size_t b = slice.first_bucket; b < slice.end_bucket && !mutants::forget_ahead; ++b) {
    const auto bucket = static_cast<Bucket>(b);
    const VersionVector* ahead = find_ahead(slice.ahead, bucket);
    if (vector_.covers(sender) && ahead == nullptr) continue;
    VersionVector& own = ahead_[bucket];
    own.join(sender);
    if (ahead != nullptr) own.join(*ahead);
  }
  vector_.join(complete);
  drop_covered_buckets();
}

void CausalState::drop_covered_buckets() {
  for (auto& [bucket, vector] : ahead_) vector.remove(vector_);
  std::erase_if(ahead_, [](const auto& entry) { return entry.second.empty(); });
}

Delta CausalState::start_delta(bool name_retired) const {
  Delta delta;
  delta.origin = actor_;
  delta.first = next(head());
  const VersionVector* list = retired_.find(retired_.name());
  const bool named = name_retired && list != nullptr && vector_.covers(*list);
  if (named) delta.past_lives = retired_.name();
  for (const auto& [actor, sequence] : vector_.entries()) {
    if (actor == actor_ || (named && list->of(actor) == sequence)) continue;
    delta.deps.raise(actor, sequence);
  }
  // The writer may have read any bucket that is ahead.
  VersionVector listed;
  for (const auto& [bucket, vector] : ahead_) {
    if (listed.covers(vector) || mutants::publication_not_a_dependency) continue;
    listed.join(vector);
    delta.ahead.emplace_back(bucket, vector);
  }
  return delta;
}

void CausalState::abbreviate(Beat& beat) const {
  const VersionVector* list = retired_.find(beat.past_lives);
  if (list == nullptr || !beat.vector.covers(*list)) return;
  beat.vector.remove(*list);
  beat.names_more = true;
}

bool CausalState::expand(Beat& beat) const {
  if (!std::exchange(beat.names_more, false)) return true;
  const VersionVector* list = retired_.find(beat.past_lives);
  if (list != nullptr) beat.vector.join(*list);
  return list != nullptr;
}

// After a failure, the sender learns from the next heartbeat, and a sync brings its writes.
bool CausalState::expand(Delta& delta) const {
  const std::uint64_t name = std::exchange(delta.past_lives, 0);
  if (name == 0 || mutants::past_forgotten) return true;
  const VersionVector* list = retired_.find(name);
  if (list != nullptr) delta.deps.join(*list);
  return list != nullptr;
}

}  // namespace capstan::ap
