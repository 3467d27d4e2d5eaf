#include "net/service/reply_jobs.h"

#include <algorithm>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "core/util/check.h"
#include "core/util/sliced_containers.h"
#include "datatypes/request_budget.h"

namespace capstan::net {
namespace {

// Calls `visit` with each string and each vector that can make `part` long. It does not descend
// into the vectors.
template <class Part, class Visit>
void visit_payload(Part& part, Visit& visit) {
  using Type = std::remove_const_t<Part>;
  if constexpr (requires { part.capacity(); }) {
    visit(part);
  } else if constexpr (requires { part.valueless_by_exception(); }) {
    std::visit([&](auto& alternative) { visit_payload(alternative, visit); }, part);
  } else if constexpr (std::is_same_v<Type, KeyValue>) {
    visit(part.key);
    visit(part.value);
  } else if constexpr (std::is_same_v<Type, PutResult>) {
    if (part.prev) visit_payload(*part.prev, visit);
  } else if constexpr (std::is_same_v<Type, ResponseOp>) {
    visit_payload(part.result, visit);
  } else if constexpr (std::is_same_v<Type, DataResult>) {
    visit_payload(part.value, visit);
  } else if constexpr (std::is_same_v<Type, RangeResult>) {
    visit(part.kvs);
  } else if constexpr (std::is_same_v<Type, DeleteRangeResult>) {
    visit(part.prevs);
  } else if constexpr (std::is_same_v<Type, TxnResult>) {
    visit(part.responses);
  } else if constexpr (std::is_same_v<Type, LeaseTimeToLiveResult>) {
    visit(part.keys);
  } else if constexpr (std::is_same_v<Type, LeasesResult>) {
    visit(part.ids);
  }
}

struct PayloadWeight {
  static constexpr std::size_t kPerElement = 512;

  bool is_long() const { return weight > SlicedTask::kSliceWork * kPerElement; }
  void operator()(const std::string& bytes) { weight += bytes.size(); }
  template <class Element>
  void operator()(const std::vector<Element>& elements) {
    weight += elements.size() * kPerElement;
    if (is_long()) return;
    for (const Element& element : elements) visit_payload(element, *this);
  }

  std::size_t weight = 0;
};

struct PayloadRelease {
  void operator()(const std::string& bytes) const { SlicedTask::count_work(bytes.size() / 4096); }
  template <class Element>
  void operator()(std::vector<Element>& elements) const {
    constexpr std::size_t kElementsPerWork = 8;
    for (; !elements.empty(); elements.pop_back()) {
      visit_payload(elements.back(), *this);
      if (elements.size() % kElementsPerWork == 1) SlicedTask::count_work();
    }
  }
};

}  // namespace

bool is_long_reply(const ReplyBody& body) {
  PayloadWeight weight;
  if (const auto* range = std::get_if<RangeResult>(&body)) {
    if (range->kvs.size() > 1) weight(range->kvs);  // a single value is not divided
  } else if (!std::holds_alternative<PutResult>(body)) {
    visit_payload(body, weight);
  }
  return weight.is_long();
}

void ReplyJobs::add(std::shared_ptr<ClientAccount> account, Reply&& reply, Encode encode) {
  const auto charge = static_cast<std::ptrdiff_t>(std::min(result_bytes(reply.body), charge_max_));
  account->add_output(charge);
  account->set_needs_reply(false);
  if (account->closed()) return account->add_output(-charge);
  jobs_.push_back({std::move(account), charge, std::move(reply), std::move(encode), nullptr});
  if (jobs_.size() == 1) schedule();
}

bool ReplyJobs::is_queued(const ClientAccount& account) const {
  return std::ranges::any_of(jobs_, [&](const Job& job) { return job.account.get() == &account; });
}

void ReplyJobs::schedule() {
  defer_([this, alive = std::weak_ptr(lifetime_)] {
    if (!alive.expired()) run_slice();
  });
}

void ReplyJobs::run_slice() {
  CAPSTAN_ASSERT(!jobs_.empty());
  const auto run = [&job = jobs_.front()] {
    if (!job.account->closed()) job.deliver = job.encode(job.reply);
    const PayloadRelease release;
    visit_payload(job.reply.body, release);
  };
  // These clients wait for the node, so the budget must not take them for stalled readers.
  for (const Job& job : jobs_) job.account->transferred(SlicedTask::kSliceWork * kBytesPerWork);
  if (!(task_.suspended() ? task_.resume() : task_.start(run))) return schedule();
  Job done = std::move(jobs_.front());
  jobs_.pop_front();
  const bool has_more = !jobs_.empty();
  done.account->add_output(-done.charge);
  if (!done.account->closed()) done.deliver(done.reply);
  if (has_more) schedule();
}

}  // namespace capstan::net
