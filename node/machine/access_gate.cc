#include "node/machine/access_gate.h"

#include <algorithm>
#include <tuple>
#include <variant>

#include "ap/engine/engine.h"
#include "cp/engine/engine.h"
#include "cp/state/access.h"
#include "engine/access.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

constexpr Micros kAccessDelayMax = 2 * kSecond;
constexpr std::size_t kAccessDelayedMax = 1024;
constexpr std::size_t kAccessDelayedBytesMax = std::size_t{8} << 20;

// The CP engine checks these at their position in the log, where the rules are always current.
bool is_checked_in_log(const Request& request) {
  const RequestBody& body = request.body;
  if (is_write(body)) return true;
  if (!request.levels.empty()) return request.levels.read == ConsistencyLevel::kLinearizable;
  return traits_of(body).cp == traits::kCpQuorum;
}

// Clients of AP keyspaces need these, and they return no CP keys.
bool supports_ap_clients(const RequestBody& body) {
  const auto* keyspace = std::get_if<KeyspaceRequest>(&body);
  return keyspace != nullptr ? keyspace->action == KeyspaceRequest::Action::kList
                             : std::holds_alternative<SessionRequest>(body);
}

bool is_administration(const RequestBody& body) {
  const traits::Access access = traits_of(body).access;
  return is_write(body) && access != traits::kLogin && access != traits::kItsKeys;
}

}  // namespace

AccessGate::AccessGate(const EngineConfig& config, const GroupTable& groups, SavedAccess saved)
    : config_(config),
      groups_(groups),
      save_(std::move(saved.save)),
      saved_(std::move(saved.rules)) {
  if (save_ && replica_ != nullptr) replica_->restore_users(saved_);
  if (save_ && log_ != nullptr) known_ = saved_ && snapshot_.decode(*saved_);
  lost_data_ = log_ != nullptr && saved_ && saved_->empty();
  follow();
}

const Auth& AccessGate::rules() const {
  if (replica_ != nullptr) return replica_->users();
  return snapshot_;
}

// ---- Following and saving the rules -------------------------------------------------------------

void AccessGate::follow() {
  if (log_ != nullptr) follow_log();
  if (save_ && (known_ || lost_data_) && retry_.is_due(groups_.now().monotonic)) save();
}

void AccessGate::follow_log() {
  const Auth& stored = log_->auth();
  const bool confirmed = barrier_.succeeded();
  if (confirmed) {
    barrier_ = {};
    has_local_logins_ = false;
  }
  if (!known_) {
    // A node that replays the cluster's history passes through rules that no longer hold.
    const cp::Standing standing = log_->raft().standing();
    lost_data_ = lost_data_ || standing == cp::Standing::kImpaired;
    known_ = confirmed || log_->is_witness() ||
             (!lost_data_ && standing == cp::Standing::kNormal && log_->knows_keyspaces());
  }
  if (confirmed || stored.revision() > snapshot_.revision()) snapshot_.assign(stored);
  behind_ = stored.revision() < snapshot_.revision() && !log_->is_witness();
}

// Empty rules record that the rules are unknown, so that a restart does not trust the store.
void AccessGate::save() {
  const Auth& auth = rules();
  const std::pair<std::uint64_t, int> version{
      auth.enabled() ? auth.revision() : 0,
      replica_ != nullptr ? static_cast<int>(replica_->admission().stage()) : int{known_}};
  if (saved_version_ == version) return;
  std::optional<std::string> bytes = replica_ != nullptr ? replica_->saved_users()
                                     : known_            ? snapshot_.encode()
                                                         : "";
  if (!bytes) return;
  Status done = bytes == saved_ ? Status() : save_(*bytes);
  // After a crash before the next attempt, the node would need its peers.
  if (!done && !mutants::access_save_not_repeated) done = save_(*bytes);
  if (!done) {
    saved_.reset();
    saved_version_.reset();
    if (auth.enabled() && !mutants::outdated_access_trusted) std::ignore = save_("");
  }
  if (!retry_.record(done, groups_.now().monotonic)) return;
  saved_ = std::move(bytes);
  saved_version_ = version;
}

void AccessGate::tick() {
  const bool needs_barrier = !store_is_current() || has_local_logins_;
  if (needs_barrier && !barrier_.waits() && !barrier_.succeeded() && log_->raft().leader()) {
    barrier_.submit(*log_, AuthRequest{});
  }
}

// ---- Requests -----------------------------------------------------------------------------------

bool AccessGate::is_unconfirmed() const {
  return replica_ != nullptr &&
         replica_->admission().stage() == ap::AuthAdmission::Stage::kUnconfirmed;
}

Refusal AccessGate::unconfirmed_refusal() const {
  return {Reason::kRecovering,
          "refused: " + config_.name +
              " started on an empty data directory and does not know yet whether its cluster "
              "requires a login. Not applied; retry when it reaches a majority of the members."};
}

bool AccessGate::may_delay() const {
  if (log_ != nullptr) return !store_is_current() || (has_local_logins_ && log_->ready());
  const ap::AuthAdmission& admission = replica_->admission();
  return !admission.quarantined() && (is_unconfirmed() || !admission.serves());
}

std::optional<Refusal> AccessGate::local_refusal(Target target, const Caller& caller) const {
  if (replica_ != nullptr) {
    if (!save_) return std::nullopt;
    if (auto why = replica_->users_unknown()) return why;
    // A token suggests that the cluster requires a login.
    if (is_unconfirmed() && (!target.is_default || !caller.token.empty()))
      return unconfirmed_refusal();
    return std::nullopt;
  }
  if (!known_ || (behind_ && target.mode == Mode::kCp)) {
    return Refusal{Reason::kRecovering, "refused: " + config_.name +
                                            " has not caught up with the cluster's users and "
                                            "roles. Not applied; retry or use another node."};
  }
  if (target.mode == Mode::kCp && Tokens::is_unconfirmed(caller.token) &&
      (has_local_logins_ || !log_->ready())) {
    return Refusal{Reason::kNoQuorum,
                   "refused: a login without a quorum gives access only to AP keyspaces until " +
                       config_.name + " reaches a quorum. Not applied."};
  }
  return std::nullopt;
}

std::optional<Refusal> AccessGate::refusal(Target target, const Request& request) {
  const RequestBody& body = request.body;
  if (supports_ap_clients(body)) target.mode = Mode::kAp;
  std::optional<Refusal> why = local_refusal(target, request.caller);
  // The saved rules may be outdated too, so their denial only means "not yet".
  if (why && log_ != nullptr && target.mode == Mode::kCp && is_checked_in_log(request) &&
      !(known_ && behind_ && denied(request.caller, body))) {
    why.reset();
  }
  if (!why && is_unconfirmed() &&
      (is_administration(body) || std::holds_alternative<AuthenticateRequest>(body))) {
    return unconfirmed_refusal();
  }
  return why;
}

std::optional<Wait> AccessGate::wait_for(Target target, const Request& request,
                                         const WaitQueue& queue) {
  std::optional<Refusal> why = refusal(target, request);
  if (!why || !may_delay() || queue.size() >= kAccessDelayedMax ||
      queue.bytes() >= kAccessDelayedBytesMax) {
    return std::nullopt;
  }
  return Wait{[this, target](const Request& waiting) { return !refusal(target, waiting); },
              kAccessDelayMax, *std::move(why)};
}

std::optional<Refusal> AccessGate::admit(Target target, const Request& request, Answer& answer) {
  if (request.caller.node_itself) return std::nullopt;
  std::optional<Refusal> why = refusal(target, request);
  // The engine would check these against older users, or with the rules of cluster version 1.
  if (!why && snapshot_.enabled() && known_ &&
      (behind_ || (cp::log_access_rules(log_->mvcc()) < ClusterVersion::k2 &&
                   std::holds_alternative<TxnRequest>(request.body) && is_write(request.body)))) {
    why = denied(request.caller, request.body);
  }
  if (!why && rules().enabled()) why = denied_on_arrival(request);
  if (why) return why;
  if (rules().enabled() && std::holds_alternative<LeasesRequest>(request.body) &&
      denied(request.caller, ConflictsRequest{})) {
    answer = with_readable_leases(request.caller, std::move(answer));
  }
  if (const auto* change = std::get_if<AuthRequest>(&request.body)) {
    answer = with_auth_status(change->action, std::move(answer));
  } else if (const auto* login = std::get_if<AuthenticateRequest>(&request.body); login && log_) {
    answer = with_local_login(login->user, std::move(answer));
  }
  return std::nullopt;
}

std::optional<Refusal> AccessGate::denied(const Caller& caller, const RequestBody& body) {
  const auto no_keys = [](std::int64_t) { return std::vector<std::string>(); };
  return tokens_.denied(rules(), caller, body, groups_.now(), no_keys);
}

// Returns only a missing permission. The engine reports a missing login at its own position.
std::optional<Refusal> AccessGate::lacks_permission(const Caller& caller, const RequestBody& body) {
  const ReplicationGroup* group = groups_.find(groups_.rules().own().group());  // has the leases
  std::optional<Refusal> why = group ? group->denied(caller, body) : denied(caller, body);
  return why && why->reason == Reason::kPermissionDenied ? why : std::nullopt;
}

// etcd 3.6 requires more for these than the Raft log does, which must replay as in every release.
std::optional<Refusal> AccessGate::denied_on_arrival(const Request& request) {
  const auto* renewal = std::get_if<LeaseKeepAliveRequest>(&request.body);
  if (renewal == nullptr && !std::holds_alternative<CompactRequest>(request.body)) return {};
  std::optional<Refusal> not_root = lacks_permission(request.caller, HashRequest{});
  if (!not_root || renewal == nullptr) return not_root;
  return lacks_permission(request.caller, LeaseRevokeRequest{renewal->id});
}

Answer AccessGate::with_readable_leases(Caller caller, Answer answer) {
  return [this, caller = std::move(caller), answer = std::move(answer)](Reply&& reply) mutable {
    if (const auto* leases = std::get_if<LeasesResult>(&reply.body)) {
      for (const std::int64_t id : leases->ids) {
        if (auto why = lacks_permission(caller, LeaseTimeToLiveRequest{.id = id, .keys = true})) {
          return answer(refused(*std::move(why)));
        }
      }
    }
    answer(std::move(reply));
  };
}

std::string AccessGate::token_for_certificate(const std::string& name) const {
  const Auth& auth = rules();
  return auth.enabled() && !name.empty() ? tokens_.issue(auth.key(), {name}, groups_.now(), 0) : "";
}

// AP keyspaces stay available without a quorum, so their clients must be able to log in.
Answer AccessGate::with_local_login(std::string user, Answer answer) {
  return [this, user = std::move(user), answer = std::move(answer)](Reply&& reply) mutable {
    const bool unavailable =
        reply.reason == Reason::kNoQuorum || reply.reason == Reason::kNoLeader ||
        reply.reason == Reason::kTimeout || reply.reason == Reason::kRecovering;
    if (!unavailable || !known_ ||
        std::ranges::count(groups_.rules().all(), Mode::kAp, &KeyspaceRule::mode) == 0) {
      if (unavailable)
        reply.detail += " A login needs a quorum, so only logged-in clients can read.";
      return answer(std::move(reply));
    }
    Reply local;
    if (auto why =
            tokens_.log_in(snapshot_, user, groups_.now(), nonces_.next(),
                           local.body.emplace<AuthenticateResult>(), Tokens::Kind::kUnconfirmed)) {
      local = refused(*std::move(why));
    } else {
      has_local_logins_ = true;
    }
    local.header = reply.header;
    answer(std::move(local));
  };
}

Answer AccessGate::with_auth_status(AuthRequest::Action action, Answer answer) const {
  return [this, action, answer = std::move(answer)](Reply&& reply) mutable {
    using enum AuthRequest::Action;
    if (auto* result = std::get_if<AuthResult>(&reply.body)) {
      const Auth& auth = log_ != nullptr ? log_->auth() : rules();
      result->enabled = action == kEnable || (action != kDisable && auth.enabled());
      result->revision = auth.revision();
    }
    answer(std::move(reply));
  };
}

}  // namespace capstan::node
