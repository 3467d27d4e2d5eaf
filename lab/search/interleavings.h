// Enumerates the interleavings of the requests of two operations.
//
// A schedule has at most two preemptions (Musuvathi and Qadeer, "Iterative Context Bounding for
// Systematic Testing of Multithreaded Programs", PLDI 2007):
//
//   first operation up to its stop ─► second up to its stop ─► rest of the first ─► of the second
//
// The requests of an operation depend on its replies, so each run reveals the later stops. Two
// requests conflict if one writes a key that the other reads or writes. A schedule is skipped if it
// orders all conflicting requests as an earlier run did, because it would get the same replies
// (Godefroid, "Partial-Order Methods for the Verification of Concurrent Systems", 1996). An
// invariant can see whether operations overlap, so the sequential schedule stands only for itself.
//
// Invariant: each schedule within the bound runs, or is equivalent to one that ran.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "lab/run/workload_record.h"

namespace capstan::lab {

// The number of requests after which each operation stops. With 0, it runs to its end.
struct Schedule {
  std::uint32_t first_stop = 0, second_stop = 0;

  // Whether request `first` of the first operation precedes request `second` of the other. Both
  // count from 1.
  bool precedes(std::uint32_t first, std::uint32_t second) const {
    return first_stop == 0 || first <= first_stop || (second_stop != 0 && second > second_stop);
  }
};

struct RequestsOfPair {
  std::vector<SentRequest> first = {}, second = {};
};
bool requests_conflict(const SentRequest& a, const SentRequest& b);

enum class Reduction : std::uint8_t { kPartialOrder, kNone };

// Returns the number of skipped schedules. The enumeration ends early if `run` returns nothing.
std::uint64_t for_each_schedule(
    Reduction reduction, const std::function<std::optional<RequestsOfPair>(const Schedule&)>& run);

}  // namespace capstan::lab
