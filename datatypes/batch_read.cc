#include "datatypes/batch_read.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "core/util/check.h"
#include "datatypes/data_budget.h"

namespace capstan {

bool BatchRead::run(const DataRequest& request, RequestLimits limits, bool is_short) const {
  // Either limit takes about as long as one slice of a job.
  constexpr std::uint64_t kReadBytesMax = 2 << 20, kReplyBytesMax = 128 << 10;
  CAPSTAN_ASSERT(command_of(request)->kind == DataCommand::Kind::kReads);
  if (!is_short) {
    if (store_.table().is_cold()) return false;
    limits.read_bytes = std::min(limits.read_bytes, kReadBytesMax);
    limits.reply_bytes = std::min(limits.reply_bytes, kReplyBytesMax);
  }
  RequestBudget budget(limits);
  store_.batch_read = this;
  DataResult result = run_data(budget, store_, request);
  store_.batch_read = nullptr;
  if (!budget.hold(result_bytes(result))) return false;
  results_.data_result(std::move(result), false);
  return true;
}

void BatchRead::before_scan(const DataStore& metered, std::optional<Space> index) const {
  const std::optional<Space> space = index ? index : rows_;
  if (space && store_.table().prepare_scan(*space, kElementArea)) return;
  metered.charge_work(SIZE_MAX / 4);
}

}  // namespace capstan
