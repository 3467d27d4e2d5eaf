#include "net/resp/resp_pop_returns.h"

#include <algorithm>
#include <array>
#include <utility>

#include "engine/write_timeout.h"

namespace capstan::net {
namespace {

bool is_temporary_refusal(const Reply& reply) {
  using enum Reason;
  constexpr std::array kTemporary{kNoQuorum,   kNoLeader,   kNotLeader, kLeaderLost,
                                  kRecovering, kOverloaded, kTimeout,   kNoSpace};
  return reply.outcome == Outcome::kFailed && std::ranges::count(kTemporary, reply.reason) > 0;
}

}  // namespace

void PopReturns::add(DataRequest push, Caller caller) {
  Request& request = waiting_.emplace_back();
  auto& txn = request.body.emplace<TxnRequest>();
  txn.in_order = true;
  txn.success.push_back({std::move(push)});
  request.timeout = kUntilDecided;
  request.caller = std::move(caller);
  request.caller.gate = nullptr;  // of the closed connection
}

void PopReturns::tick() {
  for (auto due = std::exchange(waiting_, {}); !due.empty(); due.pop_back()) {
    Request request = due.back();
    handler_.handle(std::move(request), [weak = weak_from_this(),
                                         again = std::move(due.back())](Reply&& reply) mutable {
      const auto self = weak.lock();
      if (self && is_temporary_refusal(reply))
        self->waiting_.insert(self->waiting_.begin(), std::move(again));
    });
  }
}

}  // namespace capstan::net
