#include "net/grpc/grpc_call_table.h"

#include <cstddef>
#include <utility>

#include "core/util/check.h"

namespace capstan::net {

Call& CallTable::open(std::int32_t stream) {
  constexpr std::size_t kCallMemoryBytes = 2048;  // a Call, its small buffers and nghttp2's stream
  if (spare_.empty()) {
    storage_.push_back(std::make_unique<Call>());
    account_.set(MemoryUse::kState, storage_.size() * kCallMemoryBytes);
    spare_.push_back(storage_.back().get());
  }
  Call* call = spare_.back();
  spare_.pop_back();
  call->stream = stream;
  call->place = live_.size();
  live_.push_back(call);
  recent_[entry_of(stream)] = call;
  return *call;
}

void CallTable::close(Call& call) {
  CAPSTAN_ASSERT(live_[call.place] == &call);
  if (call.waits) {
    std::erase(waiting_requests_, &call);
    std::erase(waiting_streams_, &call);
  }
  live_[call.place] = live_.back();
  live_[call.place]->place = call.place;
  live_.pop_back();
  call.clear();
  spare_.push_back(&call);
}

void CallTable::free_spares() {
  CAPSTAN_ASSERT(live_.empty());
  if (storage_.empty()) return;
  recent_.fill(nullptr);
  spare_.clear();
  storage_.clear();
  account_.set(MemoryUse::kState, 0);
}

bool CallTable::admit_request(Call& call) {
  const bool is_probe = call.http ? is_monitoring_target(call.http->request.path)
                                  : call.method == GrpcMethod::kHealthCheck;
  if (is_probe ? account_.admit_probe() : waiting_requests_.empty() && account_.admit_request()) {
    return true;
  }
  if (!std::exchange(call.waits, true)) waiting_requests_.push_back(&call);
  return false;
}

Call* CallTable::next_admitted_request() {
  if (waiting_requests_.empty() || !account_.admit_request()) return nullptr;
  Call* call = waiting_requests_.front();
  waiting_requests_.pop_front();
  call->waits = false;
  return call;
}

// Keep-alive replies are small, and a client that misses them gives up its lease.
bool CallTable::admit_message(Call& call) {
  if (call.method == GrpcMethod::kLeaseKeepAlive || account_.admit_output()) return true;
  if (!std::exchange(call.waits, true)) waiting_streams_.push_back(&call);
  return false;
}

std::vector<Call*> CallTable::take_admitted_streams() {
  if (waiting_streams_.empty() || !account_.admit_output()) return {};
  for (Call* call : waiting_streams_) call->waits = false;
  return std::exchange(waiting_streams_, {});
}

void CallTable::set_deadline(Call& call, Micros deadline) {
  call.deadline = deadline;
  if (next_deadline_ == 0 || deadline < next_deadline_) next_deadline_ = deadline;
}

}  // namespace capstan::net
