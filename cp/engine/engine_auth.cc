// Who asks, and may they: where the state of users and roles (engine/auth.h) meets what comes in.
#include <utility>

#include "cp/engine/engine_state.h"
#include "cp/engine/records.h"
#include "cp/state/access.h"

namespace capstan::cp {

Who Engine::State::principal_of(const Caller& caller) {
  return tokens.principal_of(users(), caller, now);
}

std::optional<Refusal> Engine::denied(const Caller& caller, const RequestBody& body) {
  return state_->denied(state_->principal_of(caller), body);
}

std::optional<Refusal> Engine::State::denied(const Who& who, const RequestBody& body) const {
  auto no = access_refusal(users(), machine.mvcc(), who.value_or(std::nullopt), body);
  // What nobody need be known for, such as logging in, is not refused for a token that is too old.
  return no && !who ? who.error() : no;
}

// Asked for each watch when it is made, and for all of them when users, roles or keyspaces have
// changed.
std::unique_ptr<WatchStream> Engine::State::open_watches(WatchOptions options) {
  if (is_witness()) return watches.open_ended(std::move(options), witness_refusal());
  if (state_damaged) {
    return watches.open_ended(std::move(options), {Reason::kCorrupt, damage_text()});
  }
  auto why_not = [this, caller = options.caller,
                  who = principal_of(options.caller)](const KeyRange& range) mutable {
    // The stream may have been opened before this node had the current signing key.
    if (!who || !*who) who = principal_of(caller);
    if (users().enabled() && (!who || users().must_read(*who, range))) {
      return std::string(kWatchDenied);
    }
    const auto left =
        keyspace_refusal(machine.keyspaces().rules(), RequestBody(RangeRequest{range}));
    return left ? left->detail : std::string();
  };
  if (!options.key_events) return watches.open(std::move(options), std::move(why_not));
  machine.key_events().want(true);
  return listeners.open(std::move(options), std::move(why_not));
}

void Engine::State::look_after_auth() {
  const std::pair now_at{users().revision(), machine.keyspaces().version()};
  const auto before = std::exchange(watched_under, now_at);
  if (before == now_at) return;
  // A restart without a quorum applies the log up to the last commit record.
  if (before.first != 0 && before.first != now_at.first && config.users == nullptr &&
      applied.index > known_at_start) {
    disk.append({commit_record(applied)}, [](std::uint64_t) {});
  }
  watches.recheck();
  listeners.recheck();
}

}  // namespace capstan::cp
