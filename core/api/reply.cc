#include "core/api/reply.h"

#include <array>
#include <utility>

#include "core/util/check.h"

namespace capstan {

std::string_view to_text(Outcome outcome) {
  switch (outcome) {
    case Outcome::kOk:
      return "ok";
    case Outcome::kOkLocal:
      return "ok-local";
    case Outcome::kFailed:
      return "failed";
    case Outcome::kUnknown:
      return "unknown";
  }
  CAPSTAN_ASSERT(false && "unhandled Outcome value");
  return {};
}

std::string_view to_text(WriteFate fate) {
  constexpr std::array<std::string_view, kWriteFates> kWords{"survived", "expired", "superseded",
                                                             "lost",     "merged",  "nowhere"};
  return kWords[static_cast<std::size_t>(fate)];
}

std::string_view to_text(Reason reason) {
  switch (reason) {
    case Reason::kNone:
      return "none";
    case Reason::kNoQuorum:
      return "no_quorum";
    case Reason::kNoLeader:
      return "no_leader";
    case Reason::kNotLeader:
      return "not_leader";
    case Reason::kLeaderLost:
      return "leader_lost";
    case Reason::kTimeout:
      return "timeout";
    case Reason::kOverloaded:
      return "overloaded";
    case Reason::kNoSpace:
      return "no_space";
    case Reason::kShuttingDown:
      return "shutting_down";
    case Reason::kRecovering:
      return "recovering";
    case Reason::kStale:
      return "stale";
    case Reason::kUnreachable:
      return "unreachable";
    case Reason::kInvalid:
      return "invalid";
    case Reason::kTooLarge:
      return "too_large";
    case Reason::kKeyMissing:
      return "key_missing";
    case Reason::kKeyNotFound:
      return "key_not_found";
    case Reason::kValueProvided:
      return "value_provided";
    case Reason::kLeaseProvided:
      return "lease_provided";
    case Reason::kLeaseNotFound:
      return "lease_not_found";
    case Reason::kLeaseExists:
      return "lease_exists";
    case Reason::kLeaseTtlTooLarge:
      return "lease_ttl_too_large";
    case Reason::kLeaderOnly:
      return "leader_only";
    case Reason::kBadTransferee:
      return "bad_transferee";
    case Reason::kRemoved:
      return "removed";
    case Reason::kMemberNotFound:
      return "member_not_found";
    case Reason::kMemberExists:
      return "member_exists";
    case Reason::kPeerUrlExists:
      return "peer_url_exists";
    case Reason::kBadPeerUrl:
      return "bad_peer_url";
    case Reason::kTooFewStarted:
      return "too_few_started";
    case Reason::kNotLearner:
      return "not_learner";
    case Reason::kLearnerNotReady:
      return "learner_not_ready";
    case Reason::kTooManyLearners:
      return "too_many_learners";
    case Reason::kWitness:
      return "witness";
    case Reason::kCorrupt:
      return "corrupt";
    case Reason::kUserEmpty:
      return "user_empty";
    case Reason::kRoleEmpty:
      return "role_empty";
    case Reason::kAuthFailed:
      return "auth_failed";
    case Reason::kAuthNotEnabled:
      return "auth_not_enabled";
    case Reason::kInvalidToken:
      return "invalid_token";
    case Reason::kPermissionDenied:
      return "permission_denied";
    case Reason::kInvalidAuth:
      return "invalid_auth";
    case Reason::kRootUserMissing:
      return "root_user_missing";
    case Reason::kRootRoleMissing:
      return "root_role_missing";
    case Reason::kUserExists:
      return "user_exists";
    case Reason::kUserNotFound:
      return "user_not_found";
    case Reason::kRoleExists:
      return "role_exists";
    case Reason::kRoleNotFound:
      return "role_not_found";
    case Reason::kRoleNotGranted:
      return "role_not_granted";
    case Reason::kPermissionNotGranted:
      return "permission_not_granted";
    case Reason::kSettled:
      return "settled";
    case Reason::kTooManyOps:
      return "too_many_ops";
    case Reason::kDuplicateKey:
      return "duplicate_key";
    case Reason::kCompacted:
      return "compacted";
    case Reason::kFutureRevision:
      return "future_revision";
    case Reason::kNotInAp:
      return "not_in_ap";
    case Reason::kNotSupported:
      return "not_supported";
    case Reason::kWrongEpoch:
      return "wrong_epoch";
    case Reason::kNotLab:
      return "not_lab";
    case Reason::kLimitExceeded:
      return "limit_exceeded";
  }
  CAPSTAN_ASSERT(false && "unhandled Reason value");
  return {};
}

std::string_view to_text(Fate fate) {
  switch (fate) {
    case Fate::kApplied:
      return "applied";
    case Fate::kNotApplied:
      return "not_applied";
    case Fate::kForgotten:
      return "forgotten";
    case Fate::kOpen:
      return "open";
  }
  CAPSTAN_ASSERT(false && "unhandled Fate value");
  return {};
}

ReplyBody answer_to_repeated(const RequestBody& body) {
  if (std::holds_alternative<PutRequest>(body)) return PutResult{};
  if (std::holds_alternative<DeleteRangeRequest>(body)) return DeleteRangeResult{};
  if (std::holds_alternative<TxnRequest>(body)) return TxnResult{true, {}};
  if (std::holds_alternative<AuthRequest>(body)) return AuthResult{};
  return {};
}

PeerStatus member_status(const Member& member, MemberId self, bool learner) {
  PeerStatus status;
  status.id = member.id;
  status.name = member.name;
  status.peer_address = member.peer;
  status.client_urls = member.client_urls;
  status.self = member.id == self;
  status.learner = learner;
  status.witness = member.witness;
  return status;
}

Reply succeeded(ReplyBody body) {
  Reply reply;
  reply.body = std::move(body);
  return reply;
}

Reply already_applied(const RequestBody& body) {
  Reply reply = succeeded(answer_to_repeated(body));
  reply.detail = "this request was already applied";
  return reply;
}

Reply refused(Reason reason, std::string detail) {
  Reply reply;
  reply.outcome = Outcome::kFailed;
  reply.reason = reason;
  reply.detail = std::move(detail);
  return reply;
}

}  // namespace capstan
