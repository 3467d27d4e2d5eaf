// Counts the keys on which nodes disagree, without counting writes that are still in flight.
//
// A write is recent unless it was acknowledged before a given time. Each node's value is traced
// back through the recent writes to the older values that they replaced. A key is divergent if the
// nodes still disagree then. Frequent writes therefore cannot hide a divergence, and linearizable
// reads never show one.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "lab/check/convergence.h"
#include "lab/check/history.h"

namespace capstan::lab {

class DivergenceMeter {
 public:
  // `stock` is the initial value of a bounded counter.
  explicit DivergenceMeter(std::int64_t stock = 0) : stock_(stock) {}

  // `history` includes the open operations, and only grows between calls. Null dumps are ignored.
  std::uint64_t count(const History& history, const std::vector<std::unique_ptr<Dump>>& dumps,
                      Micros settled);

 private:
  std::int64_t stock_;
  std::size_t indexed_ = 0;
  std::unordered_map<std::string, std::vector<std::size_t>> writes_;  // history positions by key
};

}  // namespace capstan::lab
