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

}  // namespace

bool is_write(const RequestBody& body) {
  if (const auto* alarm = std::get_if<AlarmRequest>(&body)) {
    return alarm->action != AlarmRequest::Action::kList;
  }
  if (const auto* txn = std::get_if<TxnRequest>(&body)) {
    return writes(txn->success) || writes(txn->failure);
  }
  if (const auto* auth = std::get_if<AuthRequest>(&body)) {
    return auth->action < AuthRequest::Action::kStatus;
  }
  if (const auto* keyspace = std::get_if<KeyspaceRequest>(&body)) {
    using enum KeyspaceRequest::Action;
    return keyspace->action != kList && keyspace->action != kOrphans &&
           keyspace->action != kObstacles && keyspace->action != kCertificates;
  }
  return std::holds_alternative<PutRequest>(body) || std::holds_alternative<KeyspaceStep>(body) ||
         std::holds_alternative<DeleteRangeRequest>(body) ||
         std::holds_alternative<CompactRequest>(body) ||
         std::holds_alternative<LeaseGrantRequest>(body) ||
         std::holds_alternative<LeaseRevokeRequest>(body) ||
         std::holds_alternative<LeaseKeepAliveRequest>(body) ||
         std::holds_alternative<MoveLeaderRequest>(body) ||
         std::holds_alternative<OutcomeRequest>(body) ||
         std::holds_alternative<MemberChangeRequest>(body);
}

}  // namespace capstan
