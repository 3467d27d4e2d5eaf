#include "engine/request_traits.h"

#include <algorithm>

#include "datatypes/data_command.h"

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

}  // namespace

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
