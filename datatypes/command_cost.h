// What the stored data can add to the cost of a data command. Each row of the command table has one
// of these values, and engine/request_cost.h adds the cost of the arguments.
//
// Invariant: a command whose cost is bounded touches a fixed number of rows for each argument,
// beside those that its bound covers. tests/laws/cost_test.cc checks every row on large keys.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/util/limits.h"

namespace capstan {

// A cost is in bytes written or returned. So many bytes read count as one.
inline constexpr std::uint64_t kReadsPerCost = 8;
inline constexpr std::uint64_t kUnboundedCost = std::uint64_t{1} << 40;

struct CommandCost {
  using Args = std::vector<std::string>;

  // Returns kUnboundedCost for a form whose cost the stored data decides. Null: all forms are such.
  std::uint64_t (*of_data)(const Args& args);
  bool may_scan = false;  // a scan can first have to sort the memtable
};

namespace costs {

inline constexpr std::uint64_t kReadsValue = kRequestBytesMax / kReadsPerCost;
inline constexpr std::uint64_t kReturnsValue = kRequestBytesMax;
inline constexpr std::uint64_t kPopsMember = 2 * kMemberBytesMax;       // it is returned and erased
inline constexpr std::uint64_t kDeletesChunk = std::uint64_t{3} << 20;  // see each_row_of_some()

// An argument beyond `kArgumentsMax` is a count of elements.
template <std::uint64_t kCost, std::size_t kArgumentsMax = SIZE_MAX>
std::uint64_t once(const CommandCost::Args& args) {
  return args.size() <= kArgumentsMax ? kCost : kUnboundedCost;
}
inline std::uint64_t each_argument(const CommandCost::Args& args) {
  return args.size() * kReadsValue;
}

inline constexpr CommandCost kAny{nullptr};
inline constexpr CommandCost kPoint{once<kReadsValue>};        // it reads one value
inline constexpr CommandCost kPoints{each_argument};           // one for each argument
inline constexpr CommandCost kParts{once<kReadsValue>, true};  // the few parts of a register
inline constexpr CommandCost kValue{once<kReturnsValue>};      // it returns or rewrites one value
inline constexpr CommandCost kMove{once<2 * kReturnsValue>};   // it does both
inline constexpr CommandCost kChunk{once<kDeletesChunk>, true};
inline constexpr CommandCost kListPop{once<kReturnsValue, 2>};
inline constexpr CommandCost kZsetPop{once<kPopsMember, 2>, true};
inline constexpr CommandCost kSetPop{once<kPopsMember, 3>, true};  // the third argument is a seed

}  // namespace costs
}  // namespace capstan
