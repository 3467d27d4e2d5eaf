#include "net/resp/resp_transaction_status.h"

#include <algorithm>
#include <set>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "engine/request_keys.h"

namespace capstan::net {

RespPlan TransactionStatus::plan_info(Write write) {
  return {{}, [this, write = std::move(write)](RespWriter& out, TxnResult&) {
            CAPSTAN_ASSERT(status_.has_value());
            write(out, *status_);
          }};
}

RespPlan TransactionStatus::plan_size(std::size_t position, Database database) {
  sizes_.push_back({position, database});
  return plan_info([this, index = sizes_.size() - 1](RespWriter& out, const StatusResult& status) {
    const Size& size = sizes_[index];
    const auto at_end = static_cast<std::int64_t>(size.database.size(status).keys);
    out.number(std::max<std::int64_t>(at_end - size.growth, 0));
  });
}

void TransactionStatus::add_probes(TxnRequest& txn,
                                   const std::function<bool(const std::string&)>& is_readable) {
  const std::size_t commands = txn.success.size();
  std::size_t visited = 0, bytes = 0;
  for (Size& size : sizes_) {
    std::set<std::string> keys;
    for (std::size_t i = size.position + 1; i < commands && visited < kProbedKeysMax; ++i) {
      const std::size_t before = visited;
      each_named_range(txn.success[i].op, [&](const KeyBounds& named) {
        bytes += named.from.size();
        if (++visited <= kProbedKeysMax && bytes <= kProbedBytesMax && named.single &&
            size.database.contains(named.from) && is_readable(named.from)) {
          keys.insert(named.from);
        }
      });
      visited = std::max(visited, before + 1);
    }
    if (keys.empty()) continue;
    DataRequest exists{{"exists"}};
    exists.args.insert(exists.args.end(), keys.begin(), keys.end());
    std::get<TxnRequest>(txn.success[size.position].op).success.push_back({exists});
    size.end_probe = txn.success.size();
    txn.success.push_back({std::move(exists)});
  }
}

std::optional<RequestBody> TransactionStatus::next(Reply& reply) {
  if (const StatusResult* status = status_in(reply.body)) {
    status_ = *status;
    reply.body = std::move(result_);
    return std::nullopt;
  }
  result_ = std::get<TxnResult>(std::move(reply.body));
  const auto count = [](const TxnResult& txn, std::size_t position) {
    return std::get<std::int64_t>(std::get<DataResult>(txn.responses.at(position).result).value);
  };
  for (Size& size : sizes_) {
    if (size.end_probe == 0 || !result_.succeeded) continue;
    size.growth = count(result_, size.end_probe) -
                  count(std::get<TxnResult>(result_.responses.at(size.position).result), 0);
  }
  return StatusRequest{};
}

}  // namespace capstan::net
