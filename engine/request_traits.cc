#include "engine/request_traits.h"

#include <algorithm>
#include <array>
#include <string_view>

#include "datatypes/data_command.h"
#include "datatypes/data_elements.h"

namespace capstan {

namespace {

bool writes(const std::vector<RequestOp>& ops) {
  return std::ranges::any_of(ops, [](const RequestOp& op) {
    if (const auto* txn = std::get_if<TxnRequest>(&op.op)) {
      return writes(txn->success) || writes(txn->failure);
    }
    if (const auto* data = std::get_if<DataRequest>(&op.op)) {
      const DataCommand* command = command_of(*data);
      return command != nullptr && command->kind != DataCommand::Kind::kReads;
    }
    return std::holds_alternative<PutRequest>(op.op) ||
           std::holds_alternative<DeleteRangeRequest>(op.op);
  });
}

bool writes(const TxnRequest& txn) { return writes(txn.success) || writes(txn.failure); }
bool writes(const AlarmRequest& alarm) { return alarm.action != AlarmRequest::Action::kList; }
bool writes(const AuthRequest& auth) { return auth.action < AuthRequest::Action::kStatus; }
bool writes(const KeyspaceRequest& keyspace) {
  using enum KeyspaceRequest::Action;
  return keyspace.action != kList && keyspace.action != kOrphans && keyspace.action != kObstacles &&
         keyspace.action != kCertificates;
}

bool is_blind(const auto& /*other*/) { return false; }
bool is_blind(const LeaseGrantRequest& grant) { return grant.id == 0; }
bool is_blind(const PutRequest& put) {
  return !put.prev_kv && !put.ignore_value && !put.ignore_lease && put.lease == 0;
}
// The list matters only if the read level is above the write level. A new command reads first.
bool is_blind(const DataRequest& command) {
  constexpr auto kBlindCommands =
      std::to_array<std::string_view>({"bounded.add", "decr", "decrby", "hincrby", "hincrbyfloat",
                                       "hmset", "hset", "incr", "incrby", "incrbyfloat", "lpush",
                                       "max.set", "min.set", "pfadd", "rpush", "sadd", "zincrby"});
  const std::vector<std::string>& args = command.args;
  const auto reads_key = [](const std::string& option) {
    return std::ranges::any_of(std::array{"get", "keepttl", "nx", "xx", "gt", "lt"},
                               [&](const char* word) { return data::is(option, word); });
  };
  if (args.front() == "set") return std::none_of(args.begin() + 3, args.end(), reads_key);
  if (args.front() == "zadd") return std::none_of(args.begin() + 2, args.end(), reads_key);
  return std::ranges::binary_search(kBlindCommands, args.front());
}
bool is_blind(const TxnRequest& txn) {
  return txn.compare.empty() && std::ranges::all_of(txn.success, [](const RequestOp& op) {
           return std::visit([](const auto& one) { return is_blind(one); }, op.op);
         });
}

}  // namespace

bool is_blind_write(const RequestBody& body) {
  return is_write(body) && std::visit([](const auto& request) { return is_blind(request); }, body);
}

bool is_redis_request(const RequestBody& body) {
  if (const auto* put = std::get_if<PutRequest>(&body)) return put->from_redis;
  const auto* txn = std::get_if<TxnRequest>(&body);
  return txn != nullptr && txn->in_order;
}

Refusal keyspace_quota_refusal() {
  return {Reason::kNoSpace,
          "refused: the quota of the keyspace has no room for this write, and no eviction can "
          "make it. Not applied. Delete keys, or change --quota or --eviction with capstan "
          "keyspace set."};
}

bool is_write(const RequestBody& body) {
  if (const auto effect = traits_of(body).effect; effect != traits::kMayWrite) {
    return effect != traits::kReads;
  }
  return std::visit(
      []<class T>(const T& request) {
        if constexpr (kTraits<T>.effect == traits::kMayWrite) return writes(request);
        return kTraits<T>.effect != traits::kReads;
      },
      body);
}

}  // namespace capstan
