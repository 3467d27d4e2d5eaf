// Bounds the work of one turn, so that checkpoints and heartbeats keep up with large requests.
//
// A phase of a turn takes a mark, and yields when it has used a quarter of any request limit. It
// yields much sooner if its reads can wait for the disk.
#pragma once

#include <cstdint>

#include "core/api/reply.h"
#include "core/storage/table.h"
#include "core/util/limits.h"
#include "datatypes/request_budget.h"

namespace capstan::cp {

class WorkBudget {
 public:
  struct Mark {
    std::uint64_t read = 0, written = 0, replied = 0;
  };

  WorkBudget(const Table& table, const RequestLimits& limits) : table_(table), limits_(limits) {}

  void count_reply(const Reply& reply) { reply_bytes_ += result_bytes(reply.body); }
  void count_result(const DataResult& result) { reply_bytes_ += result_bytes(result); }
  Mark mark() const { return {table_.work(), table_.bytes(), reply_bytes_}; }
  bool spent_since(const Mark& mark) const {
    constexpr std::uint64_t kShare = 4;
    constexpr std::uint64_t kColdWork = 512 * std::uint64_t{1024};  // about 2,000 lookups
    if (table_.is_cold() && table_.work() > mark.read + kColdWork) return true;
    return table_.work() > mark.read + limits_.read_bytes / kShare ||
           table_.bytes() > mark.written + limits_.write_bytes / kShare ||
           reply_bytes_ > mark.replied + limits_.reply_bytes / kShare;
  }

 private:
  const Table& table_;
  const RequestLimits& limits_;
  std::uint64_t reply_bytes_ = 0;
};

}  // namespace capstan::cp
