#include "node/machine/save_retry.h"

#include "node/machine/mutants.h"

namespace capstan::node {

bool SaveRetry::is_due(Micros now) const {
  const Micros interval = mutants::save_retried_late ? kLogInterval : kInterval;
  return !failed_at_ || now - *failed_at_ >= interval;
}

bool SaveRetry::record(const Status& result, Micros now) {
  if (!result && (!failed_at_ || now - logged_at_ >= kLogInterval)) {
    trace(level_, event_, result.error().context + "; retrying");
    logged_at_ = now;
  }
  failed_at_ = result ? std::nullopt : std::optional(now);
  return !failed_at_;
}

}  // namespace capstan::node
