// Finds two conditional writes to one AP key that have both succeeded, each without seeing the
// other.
//
// A head has only the last mark of each actor (crdt/key/head.h). One merge therefore finds at most
// one pair, however many conditional writes each side has made.
#pragma once

#include <optional>
#include <utility>

#include "crdt/key/key.h"

namespace capstan {

struct ConcurrentConditions {
  Dot ours, theirs;
  bool are_of_elements = false;  // they conflict only if they have written the same element
};

// `head` is ours before the merge.
inline std::optional<ConcurrentConditions> concurrent_conditions(const KeyHead& head,
                                                                 const KeyArrival& arrival) {
  const auto unseen = [](const KeyHead& side, const VersionVector& other_saw) {
    const KeyHead::Writer* found = nullptr;
    for (const KeyHead::Writer& one : side.writers()) {
      const bool is_condition =
          one.mark == KeyMark::kKeyCondition || one.mark == KeyMark::kElementCondition;
      if (!is_condition || other_saw.covers({one.actor, one.marked})) continue;
      if (found == nullptr || one.mark == KeyMark::kKeyCondition) found = &one;
    }
    return found;
  };
  const KeyHead::Writer* theirs = unseen(arrival.state.head, arrival.we_saw);
  const KeyHead::Writer* ours = theirs != nullptr ? unseen(head, arrival.they_saw) : nullptr;
  if (ours == nullptr) return std::nullopt;
  return ConcurrentConditions{
      {ours->actor, ours->marked},
      {theirs->actor, theirs->marked},
      ours->mark == KeyMark::kElementCondition && theirs->mark == KeyMark::kElementCondition};
}

}  // namespace capstan
