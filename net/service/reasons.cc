#include "net/service/reasons.h"

#include <array>

#include "core/util/check.h"

namespace capstan::net {

namespace {

struct Row {
  Reason reason;
  GrpcCode code;
  std::string_view text;      // etcd's
  std::string_view sentence;  // ours, when a reply brings none
};

constexpr std::string_view kTimedOut = "etcdserver: request timed out";

// In the order of the enum; row() relies on it.
constexpr std::array kRows{
    Row{Reason::kNone, GrpcCode::kUnknown, "", "The request failed for an unspecified reason."},
    Row{Reason::kNoQuorum, GrpcCode::kUnavailable, "etcdserver: no leader",
        "This node cannot reach a quorum of voters."},
    Row{Reason::kNoLeader, GrpcCode::kUnavailable, "etcdserver: no leader",
        "There is no leader. An election is in progress."},
    Row{Reason::kNotLeader, GrpcCode::kUnavailable, "etcdserver: leader changed",
        "This node is not the leader."},
    Row{Reason::kLeaderLost, GrpcCode::kUnavailable,
        "etcdserver: request timed out, possibly due to previous leader failure",
        "The leader was lost while the write was in flight."},
    Row{Reason::kTimeout, GrpcCode::kUnavailable, kTimedOut, "The request timed out."},
    Row{Reason::kOverloaded, GrpcCode::kResourceExhausted, "etcdserver: too many requests",
        "Too many requests are pending."},
    Row{Reason::kNoSpace, GrpcCode::kResourceExhausted, "etcdserver: mvcc: database space exceeded",
        "There is not enough free disk space for writes."},
    Row{Reason::kShuttingDown, GrpcCode::kUnavailable, "etcdserver: server stopped",
        "The node is shutting down."},
    Row{Reason::kRecovering, GrpcCode::kUnavailable, "",
        "The node is recovering and cannot serve requests yet."},
    Row{Reason::kStale, GrpcCode::kUnavailable, "",
        "The node has not caught up with the client's session. Retry, or use another node."},
    Row{Reason::kUnreachable, GrpcCode::kUnavailable, "", "The endpoint is unreachable."},
    Row{Reason::kInvalid, GrpcCode::kInvalidArgument, "", "The request is malformed."},
    Row{Reason::kTooLarge, GrpcCode::kInvalidArgument, "etcdserver: request is too large",
        "The request exceeds the size limit."},
    Row{Reason::kKeyMissing, GrpcCode::kInvalidArgument, "etcdserver: key is not provided",
        "A key is required."},
    Row{Reason::kKeyNotFound, GrpcCode::kInvalidArgument, "etcdserver: key not found",
        "The key does not exist."},
    Row{Reason::kValueProvided, GrpcCode::kInvalidArgument, "etcdserver: value is provided",
        "A value cannot be combined with ignore_value."},
    Row{Reason::kLeaseProvided, GrpcCode::kInvalidArgument, "etcdserver: lease is provided",
        "A lease cannot be combined with ignore_lease."},
    Row{Reason::kLeaseNotFound, GrpcCode::kNotFound, "etcdserver: requested lease not found",
        "The lease does not exist."},
    Row{Reason::kLeaseExists, GrpcCode::kFailedPrecondition, "etcdserver: lease already exists",
        "The lease already exists."},
    Row{Reason::kLeaseTtlTooLarge, GrpcCode::kOutOfRange, "etcdserver: too large lease TTL",
        "The TTL exceeds the limit."},
    Row{Reason::kLeaderOnly, GrpcCode::kFailedPrecondition, "etcdserver: not leader",
        "This request must be sent to the leader."},
    Row{Reason::kBadTransferee, GrpcCode::kFailedPrecondition, "etcdserver: bad leader transferee",
        "The target member cannot become the leader."},
    Row{Reason::kRemoved, GrpcCode::kUnavailable,
        "etcdserver: the member has been permanently removed from the cluster",
        "This node was removed from the cluster."},
    Row{Reason::kMemberNotFound, GrpcCode::kNotFound, "etcdserver: member not found",
        "The member does not exist."},
    Row{Reason::kMemberExists, GrpcCode::kFailedPrecondition, "etcdserver: member ID already exist",
        "The member ID is already in use."},
    Row{Reason::kPeerUrlExists, GrpcCode::kFailedPrecondition,
        "etcdserver: Peer URLs already exists", "Another member already uses that peer address."},
    Row{Reason::kBadPeerUrl, GrpcCode::kInvalidArgument,
        "etcdserver: given member URLs are invalid",
        "A peer address must have the form HOST:PORT."},
    Row{Reason::kTooFewStarted, GrpcCode::kFailedPrecondition,
        "etcdserver: re-configuration failed due to not enough started members",
        "Too few members are reachable to form a quorum after this change."},
    Row{Reason::kNotLearner, GrpcCode::kFailedPrecondition,
        "etcdserver: can only promote a learner member", "The member is already a voter."},
    Row{Reason::kLearnerNotReady, GrpcCode::kFailedPrecondition,
        "etcdserver: can only promote a learner member which is in sync with leader",
        "The learner has not caught up with the leader yet."},
    Row{Reason::kTooManyLearners, GrpcCode::kFailedPrecondition,
        "etcdserver: too many learner members in cluster", "The cluster already has a learner."},
    Row{Reason::kWitness, GrpcCode::kUnavailable, "", "This node is a witness and stores no data."},
    Row{Reason::kCorrupt, GrpcCode::kDataLoss, "etcdserver: corrupt cluster",
        "The CORRUPT alarm is active."},
    Row{Reason::kUserEmpty, GrpcCode::kInvalidArgument, "etcdserver: user name is empty",
        "Authentication is enabled. Log in with a user name and password."},
    Row{Reason::kRoleEmpty, GrpcCode::kInvalidArgument, "etcdserver: role name is empty",
        "A role name is required."},
    Row{Reason::kAuthFailed, GrpcCode::kInvalidArgument,
        "etcdserver: authentication failed, invalid user ID or password",
        "The user name or password is incorrect."},
    Row{Reason::kAuthNotEnabled, GrpcCode::kFailedPrecondition,
        "etcdserver: authentication is not enabled", "Authentication is not enabled."},
    Row{Reason::kInvalidToken, GrpcCode::kUnauthenticated, "etcdserver: invalid auth token",
        "The token has expired or is not valid for this cluster. Log in again."},
    Row{Reason::kPermissionDenied, GrpcCode::kPermissionDenied, "etcdserver: permission denied",
        "The user does not have permission for this operation."},
    Row{Reason::kInvalidAuth, GrpcCode::kInvalidArgument, "etcdserver: invalid auth management",
        "This change would remove root access while authentication is enabled."},
    Row{Reason::kRootUserMissing, GrpcCode::kFailedPrecondition,
        "etcdserver: root user does not exist", "The root user does not exist."},
    Row{Reason::kRootRoleMissing, GrpcCode::kFailedPrecondition,
        "etcdserver: root user does not have root role",
        "The root user does not have the root role."},
    Row{Reason::kUserExists, GrpcCode::kFailedPrecondition, "etcdserver: user name already exists",
        "The user already exists."},
    Row{Reason::kUserNotFound, GrpcCode::kFailedPrecondition, "etcdserver: user name not found",
        "The user does not exist."},
    Row{Reason::kRoleExists, GrpcCode::kFailedPrecondition, "etcdserver: role name already exists",
        "The role already exists."},
    Row{Reason::kRoleNotFound, GrpcCode::kFailedPrecondition, "etcdserver: role name not found",
        "The role does not exist."},
    Row{Reason::kRoleNotGranted, GrpcCode::kFailedPrecondition,
        "etcdserver: role is not granted to the user", "The user does not have that role."},
    Row{Reason::kPermissionNotGranted, GrpcCode::kFailedPrecondition,
        "etcdserver: permission is not granted to the role",
        "The role has no permission for this exact range."},
    Row{Reason::kSettled, GrpcCode::kFailedPrecondition, "",
        "An outcome query canceled this write. It will never be applied."},
    Row{Reason::kTooManyOps, GrpcCode::kInvalidArgument,
        "etcdserver: too many operations in txn request",
        "The transaction has too many operations."},
    Row{Reason::kDuplicateKey, GrpcCode::kInvalidArgument,
        "etcdserver: duplicate key given in txn request",
        "The transaction writes the same key twice."},
    Row{Reason::kCompacted, GrpcCode::kOutOfRange,
        "etcdserver: mvcc: required revision has been compacted",
        "That revision has been compacted."},
    Row{Reason::kFutureRevision, GrpcCode::kOutOfRange,
        "etcdserver: mvcc: required revision is a future revision",
        "That revision does not exist yet."},
    Row{Reason::kNotInAp, GrpcCode::kFailedPrecondition, "",
        "This operation is not available in AP mode."},
    Row{Reason::kNotSupported, GrpcCode::kUnimplemented, "",
        "This version does not support the operation."},
    Row{Reason::kWrongEpoch, GrpcCode::kFailedPrecondition, "",
        "The epoch in the request is out of date because the keyspace has switched mode."},
    Row{Reason::kNotLab, GrpcCode::kPermissionDenied, "",
        "Fault injection is disabled. Start the node with --lab."},
    Row{Reason::kLimitExceeded, GrpcCode::kInvalidArgument, "",
        "The request reads, writes or returns too much data."},
};

constexpr bool in_order() {
  for (std::size_t i = 0; i < kRows.size(); ++i) {
    if (static_cast<std::size_t>(kRows[i].reason) != i) return false;
  }
  return kRows.back().reason == Reason::kLimitExceeded;
}
static_assert(in_order(), "a row for every reason, in the order of the enum");

const Row& row(Reason reason) {
  const auto at = static_cast<std::size_t>(reason);
  CAPSTAN_ASSERT(at < kRows.size());
  return kRows[at];
}

}  // namespace

CallEnd end_of(const Refusal& why) {
  const GrpcStatus status = grpc_status_of(Outcome::kFailed, why.reason);
  return {status.code, status.text.empty() ? why.detail : std::string(status.text), why.reason,
          why.detail};
}

GrpcStatus grpc_status_of(Outcome outcome, Reason reason) {
  switch (outcome) {
    case Outcome::kOk:
    case Outcome::kOkLocal:
      return {};
    case Outcome::kUnknown:
      if (reason == Reason::kLeaderLost) return {row(reason).code, row(reason).text};
      return {GrpcCode::kUnavailable, kTimedOut};
    case Outcome::kFailed:
      break;
  }
  return {row(reason).code, row(reason).text};
}

std::string grpc_message_of(const Reply& reply) {
  const GrpcStatus status = grpc_status_of(reply.outcome, reply.reason);
  if (!status.text.empty()) return std::string(status.text);
  if (!reply.detail.empty()) return reply.detail;
  return std::string(default_sentence(reply.reason));
}

Reason reason_of_etcd_text(std::string_view text) {
  if (text.empty()) return Reason::kNone;
  // Two reasons of ours share "no leader"; a text cannot say which, and kNoLeader claims less.
  if (text == row(Reason::kNoLeader).text) return Reason::kNoLeader;
  for (const Row& each : kRows) {
    if (each.text == text) return each.reason;
  }
  return text.starts_with(kTimedOut) ? Reason::kTimeout : Reason::kNone;
}

Reason reason_of_word(std::string_view word) {
  if (word.empty()) return Reason::kNone;
  for (const Row& each : kRows) {
    if (to_text(each.reason) == word) return each.reason;
  }
  return Reason::kNone;
}

bool certainly_not_applied(Reason reason) {
  switch (row(reason).code) {
    case GrpcCode::kInvalidArgument:
    case GrpcCode::kNotFound:
    case GrpcCode::kPermissionDenied:
    case GrpcCode::kUnauthenticated:
    case GrpcCode::kFailedPrecondition:
    case GrpcCode::kOutOfRange:
    case GrpcCode::kUnimplemented:
      return true;
    default:
      return reason == Reason::kNoSpace;
  }
}

int http_status_of(GrpcCode code) {
  switch (code) {
    case GrpcCode::kOk:
      return 200;
    case GrpcCode::kInvalidArgument:
    case GrpcCode::kOutOfRange:
      return 400;
    case GrpcCode::kUnauthenticated:
      return 401;
    case GrpcCode::kPermissionDenied:
      return 403;
    case GrpcCode::kNotFound:
      return 404;
    case GrpcCode::kCanceled:
      return 408;
    case GrpcCode::kAlreadyExists:
    case GrpcCode::kAborted:
      return 409;
    case GrpcCode::kFailedPrecondition:
      return 412;
    case GrpcCode::kResourceExhausted:
      return 429;
    case GrpcCode::kUnimplemented:
      return 501;
    case GrpcCode::kUnavailable:
      return 503;
    case GrpcCode::kDeadlineExceeded:
      return 504;
    case GrpcCode::kUnknown:
    case GrpcCode::kInternal:
    case GrpcCode::kDataLoss:
      break;
  }
  return 500;
}

int http_status_of(Outcome outcome, Reason reason) {
  if (outcome == Outcome::kUnknown) return 504;
  return http_status_of(grpc_status_of(outcome, reason).code);
}

std::string_view default_sentence(Reason reason) { return row(reason).sentence; }

}  // namespace capstan::net
