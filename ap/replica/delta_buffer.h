// Holds the deltas that arrived before their dependencies, which are usually on their way from
// another peer.
//
// Invariant: the buffer holds at most kBytesMax. A sync brings the deltas that do not fit.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <iterator>
#include <map>
#include <vector>

#include "ap/replica/causal_state.h"

namespace capstan::ap {

class DeltaBuffer {
 public:
  static constexpr std::size_t kBytesMax = std::size_t{16} << 20;

  void tick() { ++ticks_; }
  void add(MemberId from, Delta delta);
  void drop_if(const std::function<bool(MemberId from, const Actor& origin)>& unwanted);
  // The senders of the deltas that have waited too long. Each has its delta's dependencies.
  // A delta does not count while `is_expected` holds for the writes that it needs.
  using IsExpected = std::function<bool(const VersionVector& needed, std::uint64_t waited_ticks)>;
  std::vector<MemberId> overdue_senders(const IsExpected& is_expected) const;
  // The writes of `origin` that follow `held` here without a gap.
  struct Reach {
    Sequence last;
    bool ends_at_gap = false;  // later deltas wait too
  };
  Reach reach(const Actor& origin, Sequence held) const;

  // Passes each delta that is ready to `deliver`, which must add it to `causal`. Drops duplicates.
  template <class Deliver>
  void drain(const CausalState& causal, const Deliver& deliver) {
    for (bool progress = true; progress;) {
      progress = false;
      for (auto origin = waiting_.begin(); origin != waiting_.end();) {
        auto& queue = origin->second;
        for (; !queue.empty(); queue.erase(queue.begin())) {
          Delta& delta = queue.begin()->second.delta;
          if (!causal.covers(delta)) {
            if (!causal.follows(delta) || !causal.has_dependencies(delta)) break;
            deliver(delta);
            progress = true;
          }
          bytes_ -= cost(delta);
        }
        origin = queue.empty() ? waiting_.erase(origin) : std::next(origin);
      }
    }
  }

 private:
  struct Entry {
    Delta delta;
    MemberId from;
    std::uint64_t tick = 0;
  };
  static std::size_t cost(const Delta& delta) { return delta.packed->size() + 64; }

  std::map<Actor, std::map<Sequence, Entry>> waiting_;  // no inner map is empty
  std::size_t bytes_ = 0;
  std::uint64_t ticks_ = 0;
};

}  // namespace capstan::ap
