// How clients read an AP counter: its register (the base) plus its increments (crdt/counter.h).
//
// A float increment stores the exact difference between Redis's rounded result and the exact value
// that its node held. Without concurrency, the sum is therefore Redis's result. Concurrent
// differences add up without rounding, so the merge order does not affect the text.
//
//   kInteger  The exact sum. A base that is no integer counts as for kFloat.
//   kFloat    The exact sum. A base that is no integer counts as INCRBYFLOAT reads it.
//   kScore    The exact sum, rounded once to the nearest double, which can be infinite.
#pragma once

#include <optional>
#include <string>

#include "crdt/amount.h"

namespace capstan::data {

// The exact value of a base or of a command's result. nullopt: it is no finite number of this kind.
std::optional<Amount> exact_value(const std::string& text, CounterKind kind);

// Returns `base` itself if it is infinite or no number.
// `is_score`: integer increments of a fractional base add in double precision, because the stored
// order of a sorted set depends on that result.
std::string counter_text(const std::string& base, const Amount& increments, CounterKind kind,
                         bool is_score = false);

}  // namespace capstan::data
