// Warns when automatic compaction is off and old revisions take far more space than live data.
//
// The store does not count its live bytes, so the monitor adds them up, a few rows in each tick.
// It does so only for a large store, and stops once the live rows exceed a tenth of it. It measures
// again when the size of the store has changed by an eighth, and otherwise hourly.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/api/reply.h"
#include "cp/engine/context.h"

namespace capstan::cp {

class HistoryMonitor {
 public:
  explicit HistoryMonitor(const Context& ctx) : ctx_(ctx) {}

  void tick();
  void describe(StatusResult& status) const;

 private:
  bool is_due(std::uint64_t stored_bytes) const;
  void measure_some();
  void set_warning(std::string warning);

  const Context& ctx_;
  // The latest measurement.
  Micros started_at_ = 0;
  std::uint64_t stored_bytes_ = 0, live_bytes_ = 0;
  std::optional<std::string> next_row_;  // nullopt: it is complete
  std::string warning_;                  // empty: none
};

}  // namespace capstan::cp
