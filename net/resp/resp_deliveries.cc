#include "net/resp/resp_deliveries.h"

#include <utility>
#include <variant>

#include "core/util/check.h"

namespace capstan::net {

void Deliveries::add(std::uint64_t slot, DataResult& result, Caller caller) {
  auto* parts = std::get_if<std::vector<DataResult>>(&result.value);
  if (parts == nullptr) return;
  CAPSTAN_ASSERT(parts->size() == 3 && (pending_.empty() || pending_.back().slot < slot));
  caller.gate = nullptr;  // a request can outlive the connection
  pending_.push_back({slot, std::get<std::string>(parts->front().value),
                      std::get<std::string>(parts->back().value), std::move(caller), context_.now});
  parts->pop_back();
}

void Deliveries::acknowledge(std::uint64_t first_unsent) {
  auto each = pending_.begin();
  for (; each != pending_.end() && each->slot < first_unsent; ++each) {
    send({{"redelivery.ack", each->key, each->receipt}}, each->caller);
  }
  pending_.erase(pending_.begin(), each);
}

void Deliveries::renew() {
  constexpr int kRenewalsPerTimeout = 4;  // an election can fail some of them
  const Micros timeout = context_.options.redis_redelivery;
  for (Delivery& each : pending_) {
    if (context_.now - each.renewed_at < timeout / kRenewalsPerTimeout) continue;
    each.renewed_at = context_.now;
    send({{"redelivery.renew", each.key, each.receipt, std::to_string(timeout / kMillisecond)}},
         each.caller);
  }
}

void Deliveries::send(DataRequest command, const Caller& caller) {
  Request request;
  auto& txn = request.body.emplace<TxnRequest>();
  txn.in_order = true;
  txn.success.push_back({std::move(command)});
  request.caller = caller;
  context_.handler.handle(std::move(request), [](Reply&&) {});
}

}  // namespace capstan::net
