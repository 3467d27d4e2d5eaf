#include "ap/engine/access_control.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <variant>

#include "ap/engine/leases.h"
#include "ap/engine/open_store.h"
#include "engine/access.h"

namespace capstan::ap {

std::optional<Refusal> AccessControl::refusal(bool writes) const {
  std::optional<Refusal> why = member_refusal(writes);
  if (why || !unfilled_) return why;
  return Refusal{Reason::kRecovering,
                 "refused: the replica on " + config_.name +
                     " is being filled from its peers. Not applied. Use another node, or try again "
                     "shortly. If a member is permanently lost, remove it."};
}

std::optional<Refusal> AccessControl::member_refusal(bool writes) const {
  if (replica_.filling()) {
    return Refusal{Reason::kRecovering, "refused: the replica on " + config_.name +
                                            " was corrupted and is being rebuilt from its peers. "
                                            "Not applied. Use another node, or try again shortly."};
  }
  if ((!admission_.serves() || awaits_peer_) && members_.standing() != Standing::kRemoved)
    return admission_refusal();
  return members_.refusal(writes);
}

std::optional<Refusal> AccessControl::denied(const Caller& caller, const RequestBody& body,
                                             Now now) {
  if (!knows_users()) {
    // These are the only requests that show values and are exempt from refusal().
    const bool shows_values = std::holds_alternative<ConflictsRequest>(body) ||
                              std::holds_alternative<ExplainRequest>(body);
    return shows_values ? refusal(false) : std::nullopt;
  }
  const Auth& auth = users();
  if (!auth.enabled()) return std::nullopt;
  const KeysOfLease keys_of = [this](std::int64_t lease) {
    if (!table_readable_) return std::vector<std::string>();
    Executed nothing;
    OpenStore store(replica_, table_, nothing);
    return Leases(*store).keys_of(lease);
  };
  return tokens_->denied(auth, caller, body, now, keys_of);
}

std::optional<Refusal> AccessControl::watch_refusal() const {
  const bool rebuilds = (config_.users == nullptr && replica_.filling()) || (unfilled_ && !holds_);
  return !knows_users() || rebuilds ? refusal(false) : std::nullopt;
}

bool AccessControl::may_read(const Who& who, const KeyRange& range) {
  return !users().enabled() || (who && !users().must_read(*who, range));
}

const Auth& AccessControl::users() {
  if (config_.users != nullptr) return *config_.users;
  if (table_readable_) auth_.follow();
  return auth_;
}

bool AccessControl::knows_users() const {
  if (config_.users != nullptr) return true;
  return (has_saved_users_ || !replica_.filling()) && admission_.serves() && !awaits_peer_ &&
         members_.standing() != Standing::kJoining;
}

bool AccessControl::take_changed() {
  const std::uint64_t revision = users().revision();
  return std::exchange(seen_revision_, revision) != revision;
}

Executed AccessControl::log_in(const AuthenticateRequest& request, Now now) {
  auth_.follow();
  Executed done;
  auto& result = done.reply.body.emplace<AuthenticateResult>();
  if (const auto no = tokens_->log_in(auth_, request.user, now, nonces_.next(), result)) {
    done.reply = refused(no->reason, no->detail);
  }
  return done;
}

Executed AccessControl::administer(const AuthRequest& request, bool writes) {
  if (writes) return auth_.apply(request);
  auth_.follow();
  Executed done;
  if (const auto no = auth_.answer(request, done.reply.body.emplace<AuthResult>())) {
    done.reply = refused(no->reason, no->detail);
  }
  return done;
}

void AccessControl::restore(const std::optional<std::string>& saved) {
  using Stage = AuthAdmission::Stage;
  awaits_peer_ = saved && saved->empty();
  if (saved && !awaits_peer_) {
    Reader in(*saved);
    const Stage stage{in.u8()};
    has_saved_users_ = in.ok() && stage <= Stage::kSyncing && (in.done() || auth_.restore(in));
    if (has_saved_users_) admission_ = AuthAdmission(stage);
  } else if (!config_.joins && !members_.kept() && replica_.vector().empty()) {
    admission_ = AuthAdmission(members_.peers().empty() ? Stage::kAlone : Stage::kUnconfirmed);
  }
}

std::optional<std::string> AccessControl::save() {
  if (!table_readable_ || (!knows_users() && admission_.serves())) return std::nullopt;
  std::string out;
  put_u8(out, static_cast<std::uint8_t>(admission_.stage()));
  if (users().enabled()) auth_.save(out);
  return out;
}

std::optional<Refusal> AccessControl::heard(MemberId from, const Beat& beat) {
  using enum AuthAdmission::History;
  const VersionVector own = replica_.shown();
  const auto peer_has = [&](const auto& entry) { return bool(beat.vector.of(entry.first)); };
  const bool shared = std::ranges::any_of(own.entries(), peer_has) ||
                      (beat.past_lives != 0 && beat.past_lives == replica_.beat(from).past_lives);
  admission_.heard(from, beat.login, own.empty() ? kEmpty : shared ? kShared : kSeparate);
  return admission_.serves() ? std::nullopt : std::optional(admission_refusal());
}

void AccessControl::tick(std::uint64_t ticks) {
  constexpr std::uint64_t kReviewTicks = 50;
  if (ticks % kReviewTicks == 0) auth_.review_restored();
  if (admission_.stage() == AuthAdmission::Stage::kAdmitted && !awaits_peer_) return;
  const bool enabled = users().enabled();
  std::size_t peers = 0, synced = 0;
  for (const MemberId peer : members_.peers()) {
    if (!members_.counts(peer)) continue;
    ++peers;
    // A sync with another empty replica does not complete the users.
    if (replica_.met(peer) && !(enabled && replica_.vector().empty())) ++synced;
  }
  if (synced > 0 || peers == 0) awaits_peer_ = false;
  admission_.progress(enabled, synced, peers);
}

Beat::Login AccessControl::login_requirement() const {
  using Stage = AuthAdmission::Stage;
  using enum Beat::Login;
  if (config_.users != nullptr || config_.cluster_version() < ClusterVersion::k2) return kUnknown;
  if (admission_.stage() == Stage::kSyncing) return kRequired;
  if (admission_.stage() != Stage::kAdmitted || !knows_users()) return kUnknown;
  return auth_.enabled() ? kRequired : kNotRequired;
}

Refusal AccessControl::admission_refusal() const {
  if (!admission_.quarantined()) {
    return {Reason::kRecovering, "refused: " + config_.name +
                                     " is fetching the users and roles from its peers. Not "
                                     "applied. Use another node, or try again shortly."};
  }
  return {Reason::kRecovering,
          "refused: " + config_.name +
              " is quarantined. It started on an empty data directory and accepted writes without "
              "a login, but its cluster requires one. To discard those writes, restart it on an "
              "empty directory. To replicate them, disable authentication and restart it."};
}

}  // namespace capstan::ap
