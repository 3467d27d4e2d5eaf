// Who asks, and may they: where users and roles (ap/engine/auth.h) meet what comes in. A write is checked
// by the node that takes it from its client; the others take it as it is.
#include <algorithm>
#include <utility>
#include <variant>

#include "ap/engine/engine_state.h"
#include "ap/engine/leases.h"
#include "core/util/trace.h"
#include "engine/access.h"

namespace capstan::ap {

// Users and roles as they are now: the engine's own, or those of the cluster that it is a part of.
const Auth& Engine::State::users() {
  if (config.users != nullptr) return *config.users;
  auth.follow();
  return auth;
}

// Not while it has yet to get what others have: auth would look as if it was off.
bool Engine::State::knows_users() const {
  if (config.users != nullptr) return true;
  return (has_saved_users || !replica.filling()) && admission.serves() &&
         members.standing() != Standing::kJoining;
}

std::optional<Refusal> Engine::State::denied(const Caller& caller, const RequestBody& body) {
  if (!knows_users()) {
    // All else that shows values is refused below, whoever asks.
    const bool shows_values = std::holds_alternative<ConflictsRequest>(body) ||
                              std::holds_alternative<ExplainRequest>(body);
    return shows_values ? refusal(false) : std::nullopt;
  }
  const Auth& auth = users();
  if (!auth.enabled()) return std::nullopt;
  const Who who = tokens.principal_of(auth, caller, now);
  const KeysOfLease keys_of = [this](std::int64_t lease) {
    Executed nothing;
    ReplicaData store(replica, table, nothing);
    return Leases(store).keys_of(lease);
  };
  const std::optional<Principal> known = who.value_or(std::nullopt);
  auto no = std::visit(AccessCheck(auth, keys_of, known), body);
  // What nobody need be known for, such as logging in, is not refused for a token that is too old.
  return no && !who ? who.error() : no;
}

Executed Engine::State::execute(const RequestBody& body) {
  const auto* login = std::get_if<AuthenticateRequest>(&body);
  const auto* request = std::get_if<AuthRequest>(&body);
  if (login == nullptr && request == nullptr) return requests.execute(body);
  if (request != nullptr && is_write(body)) return auth.apply(*request);
  auth.follow();
  Executed done;
  const std::optional<Refusal> no =
      login != nullptr ? tokens.log_in(auth, login->user, now, nonces.next(),
                                       done.reply.body.emplace<AuthenticateResult>())
                       : auth.answer(*request, done.reply.body.emplace<AuthResult>());
  if (no) done.reply = refused(no->reason, no->detail);
  return done;
}

// Asked for each watch when it is made, and for all of them when users or roles have changed.
std::unique_ptr<WatchStream> Engine::State::open_watches(WatchOptions options) {
  if (!knows_users() || (config.users == nullptr && replica.filling())) {
    return watches.open_ended(std::move(options), *refusal(false));
  }
  auto why_not = [this,
                  who = tokens.principal_of(users(), options.caller, now)](const KeyRange& range) {
    const bool may = !users().enabled() || (who && !users().must_read(*who, range));
    return may ? why_not_watched(range) : std::string(kWatchDenied);
  };
  if (!options.key_events) return watches.open(std::move(options), std::move(why_not));
  replica.key_events().want(true);
  return listeners.open(std::move(options), std::move(why_not));
}

// ---- Starting on an empty or damaged disk -------------------------------------------------------

void Engine::restore_users(const std::optional<std::string>& saved) {
  using Stage = AuthAdmission::Stage;
  State& s = *state_;
  if (saved) {
    Reader in(*saved);
    const Stage stage{in.u8()};
    s.has_saved_users = in.ok() && stage <= Stage::kSyncing && (in.done() || s.auth.restore(in));
    if (s.has_saved_users) s.admission = AuthAdmission(stage);
  } else if (!s.config.joins && !s.members.kept() && s.replica.vector().empty()) {
    s.admission = AuthAdmission(s.members.peers().empty() ? Stage::kAlone : Stage::kUnconfirmed);
  }
  s.follow_admission();
}

std::optional<std::string> Engine::saved_users() const {
  State& s = *state_;
  if (!s.knows_users() && s.admission.serves()) return std::nullopt;
  std::string out;
  put_u8(out, static_cast<std::uint8_t>(s.admission.stage()));
  if (s.users().enabled()) s.auth.save(out);
  return out;
}

std::optional<Refusal> Engine::users_unknown() const {
  return state_->knows_users() ? std::nullopt : state_->refusal(false);
}

const AuthAdmission& Engine::admission() const { return state_->admission; }

Beat::Login Engine::State::login_requirement() const {
  using Stage = AuthAdmission::Stage;
  using enum Beat::Login;
  if (config.users != nullptr || config.cluster_version() < ClusterVersion::k2) return kUnknown;
  if (admission.stage() == Stage::kSyncing) return kRequired;
  if (admission.stage() != Stage::kAdmitted || !knows_users()) return kUnknown;
  return auth.enabled() ? kRequired : kNotRequired;
}

Refusal Engine::State::admission_refusal() const {
  if (!admission.quarantined()) {
    return {Reason::kRecovering, "refused: " + config.name +
                                     " is fetching the users and roles from its peers. Not "
                                     "applied. Use another node, or try again shortly."};
  }
  return {Reason::kRecovering,
          "refused: " + config.name +
              " is quarantined. It started on an empty data directory and accepted writes without "
              "a login, but its cluster requires one. To discard those writes, restart it on an "
              "empty directory. To replicate them, disable authentication and restart it."};
}

bool Engine::State::auth_admits(MemberId from, const Body& body) {
  using History = AuthAdmission::History;
  if (admission.stage() == AuthAdmission::Stage::kAdmitted) return true;
  if (admission.quarantined()) return false;
  if (const auto* beat = std::get_if<Beat>(&body)) {
    const VersionVector own = replica.shown();
    const bool shared =
        std::ranges::any_of(
            own.entries(), [&](const auto& entry) { return bool(beat->vector.of(entry.first)); }) ||
        (beat->past_lives != 0 && beat->past_lives == replica.beat(from).past_lives);
    admission.heard(from, beat->login,
                    own.empty() ? History::kEmpty
                    : shared    ? History::kShared
                                : History::kSeparate);
    if (!admission.serves()) {
      const Refusal why = admission_refusal();
      watches.end_all(why);
      listeners.end_all(why);
      if (admission.quarantined()) trace(Level::kError, "quarantined", why.detail);
    }
  }
  if (admission.exchanges_with(from)) return true;
  // Either side may have missed the other's first heartbeat.
  if (std::holds_alternative<Ask>(body)) {
    beats.forget(from);
    send(from, beats.say(from, beat_to(from)));
  } else if (!carries_writes(body)) {
    send(from, Ask{true});
  }
  return false;
}

void Engine::State::follow_admission() {
  constexpr std::uint64_t kReviewTicks = 50;
  if (ticks % kReviewTicks == 0) auth.review_restored();
  if (admission.stage() == AuthAdmission::Stage::kAdmitted) return;
  const bool enabled = users().enabled();
  std::size_t peers = 0, synced = 0;
  for (const MemberId peer : members.peers()) {
    if (!members.counts(peer)) continue;
    ++peers;
    // A sync with another empty replica does not complete the users.
    if (replica.met(peer) && !(enabled && replica.vector().empty())) ++synced;
  }
  admission.progress(enabled, synced, peers);
}

const Auth& Engine::users() const { return state_->users(); }
std::optional<Refusal> Engine::denied(const Caller& caller, const RequestBody& body) {
  return state_->denied(caller, body);
}

void Engine::end_waiting(const Refusal& why) {
  state_->watches.end_all(why);
  state_->listeners.end_all(why);
  state_->sessions.advance(INT64_MAX);
}

void Engine::State::look_after_users() {
  const std::uint64_t revision = users().revision();
  if (std::exchange(auth_revision, revision) == revision) return;
  watches.recheck();
  listeners.recheck();
}

}  // namespace capstan::ap
