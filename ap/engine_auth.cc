// Who asks, and may they: where users and roles (ap/auth.h) meet what comes in. A write is checked
// by the node that takes it from its client; the others take it as it is.
#include <utility>
#include <variant>

#include "ap/engine_state.h"
#include "ap/leases.h"
#include "core/access.h"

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
  return !replica.filling() && members.standing() != Standing::kJoining;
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
  if (!knows_users()) return watches.open_ended(std::move(options), *refusal(false));
  auto why_not = [this,
                  who = tokens.principal_of(users(), options.caller, now)](const KeyRange& range) {
    const bool may = !users().enabled() || (who && !users().must_read(*who, range));
    return may ? why_not_watched(range) : std::string(kWatchDenied);
  };
  if (!options.key_events) return watches.open(std::move(options), std::move(why_not));
  replica.key_events().want(true);
  return listeners.open(std::move(options), std::move(why_not));
}

const Auth& Engine::users() const { return state_->auth; }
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
