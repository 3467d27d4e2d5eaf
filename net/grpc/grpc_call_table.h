// The open calls of one HTTP/2 connection: their storage, their deadlines, and the queues of those
// that wait for the memory budget (net/service/client_budget.h).
//
// A Call keeps its address until free_spares(), and is reused after close(). It is in at most one
// queue, and Call::waits is true exactly then. Requests start in the order of their arrival.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <vector>

#include "net/grpc/grpc_call.h"
#include "net/service/client_budget.h"

namespace capstan::net {

class CallTable {
 public:
  explicit CallTable(ClientAccount& account) : account_(account) {}

  Call& open(std::int32_t stream);
  void close(Call& call);
  // A cache of the latest calls. Null: the stream is closed, or a newer one has taken its entry.
  Call* recent(std::int32_t stream) const {
    Call* call = recent_[entry_of(stream)];
    return call != nullptr && call->stream == stream ? call : nullptr;
  }
  const std::vector<Call*>& live() const { return live_; }  // in no order
  // Requires that no call is open.
  void free_spares();

  // Whether a complete request may start now. If not, it waits for next_admitted_request().
  bool admit_request(Call& call);
  Call* next_admitted_request();
  bool has_waiting_requests() const { return !waiting_requests_.empty(); }
  // Whether a stream may produce a message now. If not, it waits for take_admitted_streams().
  bool admit_message(Call& call);
  std::vector<Call*> take_admitted_streams();

  void set_deadline(Call& call, Micros deadline);
  // Calls expire(call) for each unfinished call past its deadline; it must not open or close calls.
  // Returns false, in O(1), if no deadline can have passed.
  bool each_expired(Micros now, const auto& expire) {
    if (next_deadline_ == 0 || now < next_deadline_) return false;
    next_deadline_ = 0;
    for (Call* call : live_) {
      if (call->deadline == 0 || (call->answered && !call->talk)) continue;
      now < call->deadline ? set_deadline(*call, call->deadline) : expire(*call);
    }
    return true;
  }

 private:
  static constexpr std::size_t kRecent = 128;
  static std::size_t entry_of(std::int32_t stream) {  // the streams of a client are odd
    return static_cast<std::size_t>(stream) / 2 % kRecent;
  }

  ClientAccount& account_;
  std::vector<std::unique_ptr<Call>> storage_;  // each is in live_ or in spare_
  std::vector<Call*> live_, spare_;
  std::array<Call*, kRecent> recent_ = {};
  std::deque<Call*> waiting_requests_;
  std::vector<Call*> waiting_streams_;
  Micros next_deadline_ = 0;  // no live call has an earlier one; 0: none
};

}  // namespace capstan::net
