#include "node/machine/wait_queue.h"

#include <algorithm>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "engine/request_check.h"
#include "node/machine/mutants.h"

namespace capstan::node {

void WaitQueue::add(Request&& request, Answer answer, Wait wait, Submit resume) {
  if (stopped_) return answer(shutting_down(node_name_));
  if (size() >= kPendingRequestsMax) {
    return answer(refused(Reason::kOverloaded, "refused: too many requests are pending on " +
                                                   node_name_ +
                                                   ". Not applied; safe to retry later."));
  }
  if (request.timeout > 0 && !mutants::wait_ignores_timeout) {
    wait.limit = std::min(wait.limit, request.timeout);
  }
  bytes_ += request_bytes(request.body);
  entries_.push_back(
      {std::move(request), std::move(answer), std::move(wait), std::move(resume), now_});
}

void WaitQueue::wake() {
  auto at = entries_.begin();
  for (std::size_t left = size(); left > 0; --left) {
    const auto current = at++;
    const bool resumes = !stopped_ && current->wait.is_over(current->request);
    if (!resumes && !stopped_ && now_ - current->since < current->wait.limit) continue;
    Entry entry = std::move(*current);
    entries_.erase(current);
    bytes_ -= request_bytes(entry.request.body);
    if (resumes) {
      Micros& timeout = entry.request.timeout;
      timeout = std::max(timeout - (now_ - entry.since), std::min(timeout, kTick));
      entry.resume(std::move(entry.request), std::move(entry.answer));
    } else {
      entry.answer(stopped_ ? shutting_down(node_name_) : refused(std::move(entry.wait.timeout)));
    }
  }
  CAPSTAN_ASSERT(!entries_.empty() || bytes_ == 0);
}

void WaitQueue::stop() {
  stopped_ = true;
  wake();
}

}  // namespace capstan::node
