// The writes that a replica has seen, the actor that it writes as, and its clocks.
//
// The version vector holds the last dot seen of each actor. While a sync is published, a bucket
// (1/256 of the keys) can be ahead of that vector, and then has a vector of its own.
//
// Invariants (I1, I4 and I5 in ap/replica/replica.h): the vectors only grow outside a trial run,
// and the actor's incarnation only rises.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>

#include "ap/replica/past_lives.h"
#include "ap/replica/replica_clock.h"
#include "ap/replica/saved_state.h"
#include "core/util/random.h"

namespace capstan::ap {

// The dots that one bucket has seen. It refers to its vectors.
struct BucketContext {
  const VersionVector& node;
  const VersionVector* ahead;  // can be null

  bool covers(const Dot& dot) const {
    return node.covers(dot) || (ahead != nullptr && ahead->covers(dot));
  }
  bool covers(const VersionVector& vector) const {
    return std::ranges::all_of(vector.entries(),
                               [this](const auto& at) { return covers({at.first, at.second}); });
  }
  VersionVector vector() const { return ahead == nullptr ? node : joined(node, *ahead); }
};

class CausalState {
 public:
  explicit CausalState(NodeId node) : node_(node) {}
  void restore(const SavedState& state);
  void save(SavedState& state) const;

  NodeId node() const { return node_; }
  const Actor& actor() const { return actor_; }
  Sequence head() const { return vector_.of(actor_); }
  Dot next_dot() const { return {actor_, next(head())}; }
  // The highest incarnation of this node in `vector`, or 0.
  Incarnation last_incarnation(const VersionVector& vector) const;
  // Takes the incarnation of this start, or a higher one if that has been used.
  void choose_actor(Incarnation start, Rng& rng);
  // The incarnation to move above because of what a peer has seen, or 0 if the actor can stay.
  Incarnation outdated_by(const VersionVector& seen, const Actor& known_as) const;
  void move_above(Incarnation highest, Rng& rng);

  const VersionVector& vector() const { return vector_; }
  BucketContext context(Bucket bucket) const;
  AheadVectors ahead() const { return {ahead_.begin(), ahead_.end()}; }
  bool any_ahead() const { return !ahead_.empty(); }
  std::uint64_t ahead_hash() const;
  // The union of all vectors.
  VersionVector joined_vector() const;

  bool covers(const Delta& delta) const { return vector_.of(delta.origin) >= delta.last; }
  // Whether all earlier writes of the delta's origin have been seen.
  bool follows(const Delta& delta) const { return delta.first <= next(vector_.of(delta.origin)); }
  // The causal delivery check: each bucket that the delta changes or names has seen what its
  // writer saw.
  bool has_dependencies(const Delta& delta) const;

  // Call these after the cells have been stored. (I3)
  void add(const Dot& dot) { vector_.raise(dot.actor, dot.sequence); }
  void add(const Delta& delta);
  // The slice's buckets have seen `sender`, and all buckets have seen `complete`.
  void add(const SyncSlice& slice, const VersionVector& sender, const VersionVector& complete);
  // The cells keep the writes that only their buckets have seen.
  void forget_ahead() { ahead_.clear(); }
  // Ends a trial run.
  void roll_back(VersionVector vector) { vector_ = std::move(vector); }

  // Starts an empty delta that depends on all that has been seen. With `name_retired`, the name of
  // the list of retired actors replaces their entries.
  Delta start_delta(bool name_retired) const;
  // Does the same to a heartbeat for a peer that knows the name.
  void abbreviate(Beat& beat) const;
  // These replace the name by the entries. They return false if the name is unknown here.
  bool expand(Beat& beat) const;
  bool expand(Delta& delta) const;
  PastLives& retired() { return retired_; }
  const PastLives& retired() const { return retired_; }

  void set_time(const ClockReading& time) { time_ = time; }
  const ClockReading& time() const { return time_; }
  Hlc& clock() { return clock_; }
  const Hlc& clock() const { return clock_; }
  Stamp draw_stamp() { return clock_.draw(time_.now); }

 private:
  void drop_covered_buckets();

  NodeId node_;
  Actor actor_;
  VersionVector vector_;
  std::map<Bucket, VersionVector> ahead_;
  PastLives retired_;
  ClockReading time_;
  Hlc clock_;
};

}  // namespace capstan::ap
