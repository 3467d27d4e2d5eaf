#include "node/machine/cold_requests.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "core/util/check.h"
#include "engine/row_loader.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

constexpr int kColdLoadsMax = 16;  // one for each level of each tree on the way to a value
constexpr Micros kColdWaitMax = 5 * kSecond;

}  // namespace

// Holds a request's place in the order of its connection.
class ColdRequests::Waiter {
 public:
  Waiter(ColdRequests& owner, GroupId group, const Request& request, PageLoad load)
      : owner_(owner),
        group_(group),
        gate_(request.caller.gate),
        number_(owner.next_number_++),
        load_(std::move(load)) {
    if (gate_ == nullptr) return;
    Connection& connection = owner_.connections_[gate_.get()];
    connection.requests.insert(number_);
    if (is_write(request.body)) connection.writes.insert(number_);
  }
  ~Waiter() {
    if (gate_ == nullptr) return;
    const auto at = owner_.connections_.find(gate_.get());
    CAPSTAN_ASSERT(at != owner_.connections_.end());
    at->second.requests.erase(number_);
    at->second.writes.erase(number_);
    if (at->second.requests.empty()) owner_.connections_.erase(at);
  }
  Waiter(const Waiter&) = delete;
  Waiter& operator=(const Waiter&) = delete;

  bool is_over(const Request& request) {
    if (load_ != nullptr && !is_pending(load_)) {
      load_ = ++loads_ < kColdLoadsMax ? owner_.load(group_, request.body) : nullptr;
    }
    return load_ == nullptr && !owner_.must_follow(request, number_);
  }

 private:
  ColdRequests& owner_;
  GroupId group_;
  std::shared_ptr<const ReplyGate> gate_;
  std::uint64_t number_;
  PageLoad load_;
  int loads_ = 0;
};

bool ColdRequests::is_active() const {
  const auto is_cold = [](const ReplicationGroup& group) { return group.store->base().is_cold(); };
  return !connections_.empty() || std::ranges::any_of(groups_.all(), is_cold);
}

const Engine* ColdRequests::cold_engine(GroupId group) const {
  const ReplicationGroup* found = groups_.find(group);
  return found != nullptr && found->store->base().is_cold() ? found->engine.get() : nullptr;
}

PageLoad ColdRequests::load(GroupId group, const RequestBody& body) const {
  const Engine* engine = cold_engine(group);
  if (engine == nullptr || mutants::cold_rows_not_awaited) return nullptr;
  RowLoader loader = engine->row_loader();
  loader.add(body);
  return loader.last();
}

bool ColdRequests::load_key(GroupId group, ByteView key, const DataRequest* request) const {
  const Engine* engine = cold_engine(group);
  if (engine == nullptr) return true;
  RowLoader loader = engine->row_loader();
  loader.add_key(key, request != nullptr, request);
  return loader.last() == nullptr;
}

bool ColdRequests::must_follow(const Request& request, std::uint64_t number) const {
  const auto at = connections_.find(request.caller.gate.get());
  if (at == connections_.end() || mutants::cold_request_overtaken) return false;
  const auto& earlier = is_write(request.body) ? at->second.requests : at->second.writes;
  return !earlier.empty() && *earlier.begin() < number;
}

std::optional<Wait> ColdRequests::wait_for(GroupId group, const Request& request) {
  PageLoad started = load(group, request.body);
  if (started == nullptr && !must_follow(request, next_number_)) return std::nullopt;
  const auto waiter = std::make_shared<Waiter>(*this, group, request, std::move(started));
  return Wait{[waiter](const Request& waiting) { return waiter->is_over(waiting); },
              request.timeout > 0 ? request.timeout : kColdWaitMax,
              {Reason::kTimeout,
               "refused: reading the keys from the disk timed out. Not applied; safe to retry."}};
}

}  // namespace capstan::node
