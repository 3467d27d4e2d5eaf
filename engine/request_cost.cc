#include "engine/request_cost.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <variant>

#include "core/api/key_range.h"
#include "core/util/overloaded.h"
#include "datatypes/name_index.h"

namespace capstan {
namespace {

constexpr std::uint64_t kReadsPerCost = 8;
constexpr std::uint64_t kCostPerArgument = 512;
constexpr std::uint64_t kReturnsValue = kRequestBytesMax;
constexpr std::uint64_t kReadsValue = kRequestBytesMax / kReadsPerCost;
constexpr std::uint64_t kPopsMember = 2 * kMemberBytesMax;       // it is returned and erased
constexpr std::uint64_t kDeletesChunk = std::uint64_t{3} << 20;  // see each_row_of_some()
// The rows of a longer key may exceed the limit for stored keys.
constexpr std::size_t kOrdinaryKeyBytes = kKeyBytesMax / 4;

// A command that touches a fixed number of rows for each argument.
struct PointCommand {
  std::string_view name;
  std::uint64_t base_cost = kReadsValue;
  bool may_scan = false;                 // a scan can first have to sort the memtable
  std::size_t arguments_max = SIZE_MAX;  // a further argument is a count of elements
};
constexpr auto kPointCommands = std::to_array<PointCommand>({
    {"append", kReturnsValue},
    {"bounded.add", kReadsValue, true},
    {"bounded.take", kReadsValue, true},
    {"decr"},
    {"decrby"},
    {"del.some", kDeletesChunk, true},
    {"exists"},
    {"flag.disable", kReadsValue, true},
    {"flag.enable", kReadsValue, true},
    {"getdel", kReturnsValue},
    {"getex", kReturnsValue},
    {"hdel"},
    {"hexists"},
    {"hget", kReturnsValue},
    {"hincrby"},
    {"hincrbyfloat"},
    {"hlen"},
    {"hmset"},
    {"hset"},
    {"hsetnx"},
    {"hstrlen"},
    {"incr"},
    {"incrby"},
    {"incrbyfloat"},
    {"llen"},
    {"lpop", kReturnsValue, false, 2},
    {"lpush"},
    {"lpushx"},
    {"max.set", kReadsValue, true},
    {"min.set", kReadsValue, true},
    {"persist"},
    {"pexpire"},
    {"pexpireat"},
    {"pexpiretime"},
    {"pfadd", kReadsValue, true},
    {"pttl"},
    {"rpop", kReturnsValue, false, 2},
    {"rpush"},
    {"rpushx"},
    {"sadd"},
    {"scard"},
    {"set", kReturnsValue},
    {"setrange", kReturnsValue},
    {"sismember"},
    {"spop", kPopsMember, true, 3},
    {"srem"},
    {"type"},
    {"zadd"},
    {"zcard"},
    {"zincrby"},
    {"zpopmax", kPopsMember, true, 2},
    {"zpopmin", kPopsMember, true, 2},
    {"zrem"},
    {"zscore"},
});
static_assert(std::ranges::is_sorted(kPointCommands, {}, &PointCommand::name));

const PointCommand* find_point_command(const DataRequest& request) {
  static const NameIndex<PointCommand> index(kPointCommands);
  const PointCommand* known = index.find(request.args[0]);
  return known != nullptr && request.args.size() <= known->arguments_max ? known : nullptr;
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
    if (r.args.size() < 2) return kUnboundedCost;
    const std::string_view name = r.args[0];
    if (name == "msetnx") {
      std::uint64_t cost = 0;
      for (const std::string& arg : r.args) cost += 2 * arg.size();
      for (std::size_t i = 1; i < r.args.size(); i += 2)
        cost += kReadsValue + 3 * key_cost(r.args[i]);
      return std::min(cost, kUnboundedCost);
    }
    const PointCommand* known = find_point_command(r);
    if (known == nullptr) return kUnboundedCost;
    std::uint64_t cost = known->base_cost + r.args.size() * key_cost(r.args[1]);
    for (const std::string& arg : r.args) cost += 2 * arg.size();
    if (name == "exists") cost += r.args.size() * kReadsValue;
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
  const PointCommand* known = find_point_command(request);
  return known != nullptr && !known->may_scan && request.args.size() <= kShortArgumentsMax;
}

bool is_surely_within(std::uint64_t cost, const RequestLimits& limits) {
  return cost < std::min({kUnboundedCost, limits.write_bytes, limits.reply_bytes,
                          limits.read_bytes / kReadsPerCost});
}

RequestLimits limits_for_read(const RequestBody& body, RequestLimits limits) {
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (txn == nullptr || is_one_pass(*txn)) limits.read_bytes = UINT64_MAX;
  return limits;
}

}  // namespace capstan
