#include "engine/request_cost.h"

#include <algorithm>
#include <variant>

#include "core/api/key_range.h"
#include "core/util/overloaded.h"
#include "datatypes/data_command.h"

namespace capstan {
namespace {

using costs::kReadsValue, costs::kReturnsValue;

constexpr std::uint64_t kCostPerArgument = 512;
// The rows of a longer key may exceed the limit for stored keys.
constexpr std::size_t kOrdinaryKeyBytes = kKeyBytesMax / 4;

std::uint64_t data_cost(const DataCommand* command, const DataRequest& request) {
  const bool may_be_bounded = command != nullptr && command->cost.of_data != nullptr;
  return may_be_bounded ? command->cost.of_data(request.args) : kUnboundedCost;
}

std::uint64_t key_cost(ByteView key) {
  return key.size() > kOrdinaryKeyBytes ? kUnboundedCost : kCostPerArgument + 4 * key.size();
}

std::uint64_t range_cost(const KeyRange& range, std::uint64_t value_cost) {
  return range.end.empty() ? key_cost(range.key) + value_cost : kUnboundedCost;
}

struct OperationCost {
  std::uint64_t operator()(const RangeRequest& r) const {
    return range_cost(r.range, kReturnsValue);
  }
  std::uint64_t operator()(const PutRequest& r) const {
    return worst_case_put_cost(r.key, r.value, r.prev_kv || r.ignore_value);
  }
  std::uint64_t operator()(const DeleteRangeRequest& r) const { return worst_case_cost(r); }
  std::uint64_t operator()(const TxnRequest& r) const { return worst_case_cost(r); }
  std::uint64_t operator()(const DataRequest& r) const {
    const DataCommand* command = command_of(r);
    std::uint64_t cost = data_cost(command, r), row_cost = 0, rows = r.args.size();
    if (cost >= kUnboundedCost) return kUnboundedCost;
    command->each_key(r.args, [&](const std::string& key) {
      row_cost = std::max(row_cost, key_cost(key));
      ++rows;
    });
    cost += rows * row_cost;
    for (const std::string& arg : r.args) cost += 2 * arg.size();
    return std::min(cost, kUnboundedCost);
  }
};

// A range across keyspaces arrives as ascending ranges that do not overlap.
bool is_one_pass(const TxnRequest& txn) {
  if (!txn.compare.empty() || txn.success.size() > 2 * kKeyspacesMax + 1) return false;
  std::string end;
  for (const RequestOp& op : txn.success) {
    const auto* range = std::get_if<RangeRequest>(&op.op);
    if (range == nullptr || range->range.end.empty()) return false;
    const KeyBounds bounds(range->range);
    if (bounds.from < end || bounds.from >= bounds.to) return false;
    end = bounds.to;
  }
  return true;
}

}  // namespace

std::uint64_t worst_case_put_cost(ByteView key, ByteView value, bool uses_old_value) {
  return key_cost(key) + value.size() + (uses_old_value ? 2 * kReturnsValue : 0);
}

std::uint64_t worst_case_cost(const DeleteRangeRequest& request) {
  return range_cost(request.range, request.prev_kv ? kReturnsValue : 0);
}

std::uint64_t worst_case_cost(const TxnRequest& txn) {
  const Overloaded of_op{OperationCost(), [](std::monostate) { return std::uint64_t{0}; }};
  std::uint64_t cost = 0;
  for (const Compare& compare : txn.compare) cost += range_cost(compare.range, kReadsValue);
  for (const RequestOp& op : txn.success) cost += std::visit(of_op, op.op);
  for (const RequestOp& op : txn.failure) cost += std::visit(of_op, op.op);
  return std::min(cost, kUnboundedCost);
}

std::uint64_t worst_case_cost(const RequestBody& body) {
  const auto other = []<class T>(const T&) {
    const bool writes_keys =
        kTraits<T>.scope == traits::kKeys && kTraits<T>.effect != traits::kReads;
    return writes_keys ? kUnboundedCost : 0;
  };
  return std::visit(Overloaded{OperationCost(), other}, body);
}

std::uint64_t worst_case_cost(const DataRequest& request) { return OperationCost()(request); }

std::uint64_t worst_case_get_cost(ByteView key) { return key_cost(key) + kReturnsValue; }

bool is_short_command(const DataRequest& request) {
  const DataCommand* command = command_of(request);
  return data_cost(command, request) < kUnboundedCost && !command->cost.may_scan &&
         request.args.size() <= kShortArgumentsMax;
}

bool is_surely_within(std::uint64_t cost, const RequestLimits& limits) {
  // A cost counts each stored value as kRequestBytesMax.
  constexpr std::uint64_t kLargeValueFactor = kValueBytesMax / kRequestBytesMax + 1;
  return cost * (limits.version_5 ? kLargeValueFactor : 1) <
         std::min({kUnboundedCost, limits.write_bytes, limits.reply_bytes,
                   limits.read_bytes / kReadsPerCost});
}

RequestLimits limits_for_read(const RequestBody& body, RequestLimits limits) {
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (txn == nullptr || is_one_pass(*txn)) limits.read_bytes = UINT64_MAX;
  return limits;
}

}  // namespace capstan
