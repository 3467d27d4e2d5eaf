// Schedules the attempts to write one small state file, and logs their failures.
//
// A node keeps running when such a write fails, but a crash then brings the old contents back.
//
// Invariant: an attempt is due at most kInterval after a failure. A caller that asks once per tick
// therefore has a current file soon after the disk has recovered.
#pragma once

#include <optional>
#include <string_view>

#include "core/util/result.h"
#include "core/util/time.h"
#include "core/util/trace.h"

namespace capstan::node {

class SaveRetry {
 public:
  static constexpr Micros kInterval = 100 * kMillisecond;
  static constexpr Micros kLogInterval = 5 * kSecond;

  // `event` names the log entries, and outlives this object.
  explicit SaveRetry(std::string_view event, Level level = Level::kError)
      : event_(event), level_(level) {}

  bool has_failed() const { return failed_at_.has_value(); }
  bool is_due(Micros now) const;
  // Records an attempt, and returns whether it succeeded.
  bool record(const Status& result, Micros now);

 private:
  std::string_view event_;
  Level level_;
  std::optional<Micros> failed_at_;
  Micros logged_at_ = 0;
};

}  // namespace capstan::node
