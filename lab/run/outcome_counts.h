// The number of operations with each outcome. Every report counts outcomes this way.
#pragma once

#include <cstdint>

#include "core/api/reply.h"

namespace capstan::lab {

struct OutcomeCounts {
  std::uint64_t ok = 0;  // includes ok-local
  std::uint64_t failed = 0, unknown = 0;

  void add(Outcome outcome) {
    ++(outcome == Outcome::kFailed ? failed : outcome == Outcome::kUnknown ? unknown : ok);
  }
  std::uint64_t not_ok() const { return failed + unknown; }
  std::uint64_t total() const { return ok + not_ok(); }
};

struct ReadWriteCounts {
  OutcomeCounts writes = {}, reads = {};
};

ReadWriteCounts count_outcomes(const auto& operations) {
  ReadWriteCounts counts;
  for (const auto& op : operations) (op.is_write() ? counts.writes : counts.reads).add(op.outcome);
  return counts;
}

}  // namespace capstan::lab
