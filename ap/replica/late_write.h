// The rule for a write that the cluster has not waited for. It comes from an old copy of a data
// directory, a corrupted backend, a former member, or a store that no longer owns the key.
//
// The origin does not matter: a write takes the place that it would have had after a partition. It
// goes to the conflict log if it has lost, or if that place cannot be known. The callers only
// establish the facts and carry out the verdict.
#pragma once

#include <cstdint>

#include "core/util/hlc.h"

namespace capstan::ap {

struct LateWrite {
  enum class Kind : std::uint8_t {
    kValue,      // of a string, a field or a list element
    kDelete,     // of the same
    kIncrement,  // a counter slot with a sum
    kPresence,   // a counter slot without one, such as a set element
  };
  Kind kind = Kind::kValue;
  bool is_known = false;       // the cluster has merged it, or lists it as an orphan
  bool has_expired = false;    // and nothing would expire it after a merge
  bool key_has_moved = false;  // to another keyspace or mode
  // For a value or a delete. `rival` is the key's register, or else the latest garbage-collected
  // delete that can concern the key. It is zero if there is neither.
  Stamp stamp = {}, rival = {};
  bool is_partly_applied = false;  // the cluster may have counted an unknown part of the slot
  bool may_be_removed = false;     // concurrently, in a remove-wins set
};

enum class Verdict : std::uint8_t { kMerge, kSuperseded, kConflict };

constexpr Verdict verdict_on(const LateWrite& write) {
  using enum LateWrite::Kind;
  if (write.is_known || (write.has_expired && write.kind != kDelete)) return Verdict::kSuperseded;
  if (write.key_has_moved || write.may_be_removed) return Verdict::kConflict;
  if (write.kind == kPresence) return Verdict::kMerge;
  const bool loses = write.kind == kIncrement
                         ? write.is_partly_applied
                         : write.rival != Stamp() && write.stamp <= write.rival;
  return loses ? Verdict::kConflict : Verdict::kMerge;
}

}  // namespace capstan::ap
