// Runs every order of the requests of two operations, without a fault and with one
// (docs/search.md).
//
//   calls ─► pairs that meet ─► nodes ─► state of the links ─► schedules, or a fault at each stop
//
// The orders without a fault come first, then faults of the network, crashes, faults of a client,
// clock offsets and lost disks. A counterexample thus has the most ordinary cause.
//
// Invariants: an order passes TrialSpace::check(), and has no fault that the workload accepts. The
// sequence of orders depends only on the workload and on their results.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "lab/search/call_finder.h"
#include "lab/search/interleavings.h"

namespace capstan::lab {

struct OrderCoverage {
  enum class Bound : std::uint8_t {
    kNone,      // the limit ended the orders without a fault
    kNoFault,   // it ended those with a fault
    kOneFault,  // all orders ran
  };
  Bound completed = Bound::kNone;
  std::uint64_t pairs = 0;    // of calls that meet on a key
  std::uint64_t orders = 0;   // that ran
  std::uint64_t skipped = 0;  // because they are equivalent to one that ran
};
inline constexpr std::string_view kOrderBounds[] = {"none", "no_fault", "one_fault"};

struct OrderOptions {
  std::uint64_t limit =
      0;  // of the orders with each kind of fault; a long one counts several times
  Reduction reduction = Reduction::kPartialOrder;
  // Optional. It lets other trials precede the orders with a clock offset or a lost disk.
  std::function<void()> before_rare_faults = {};
};

OrderCoverage enumerate_orders(const Workload& workload, const PlanOptions& plan, Mode mode,
                               const TrialSpace& space, const OrderOptions& options,
                               const SearchRunner& run);

}  // namespace capstan::lab
