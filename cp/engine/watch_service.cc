#include "cp/engine/watch_service.h"

#include <string>

namespace capstan::cp {

std::unique_ptr<WatchStream> WatchService::open(WatchOptions options,
                                                std::optional<Refusal> refusal) {
  if (refusal) return watches_.open_ended(std::move(options), *std::move(refusal));
  auto why_not = [this, caller = options.caller, who = access_.authenticate(options.caller),
                  skips_databases = options.skips_databases](
                     const KeyRange& range) mutable -> std::optional<Refusal> {
    // The stream may have been opened before this node had the current signing key.
    if (!who || !*who) who = access_.authenticate(caller);
    const Auth& users = access_.users();
    if (users.enabled() && (!who || users.must_read(*who, range))) {
      return watch_denial(caller, who.has_value());
    }
    const Keyspaces& keyspaces = ctx_.machine.keyspaces();
    for (KeyRange& part : watched_ranges(range, skips_databases)) {
      if (auto why = keyspace_refusal(keyspaces.rules(), RequestBody(RangeRequest{std::move(part)}),
                                      {UINT64_MAX}, keyspaces.checks_initial_rules())) {
        return why;
      }
    }
    return std::nullopt;
  };
  if (!options.key_events) return watches_.open(std::move(options), std::move(why_not));
  ctx_.machine.key_events().want(true);
  return listeners_.open(std::move(options), std::move(why_not));
}

void WatchService::tick(Micros leaderless_for) {
  watches_.tick(ctx_.now.monotonic);
  if (leaderless_for < 3 * ctx_.config.election_timeout) return;
  watches_.end_leaderless({Reason::kNoLeader, ctx_.config.name + " has had no leader for " +
                                                  seconds_text(leaderless_for) +
                                                  ". Restart the watch on this node or another."});
}

void WatchService::publish() {
  const std::pair versions{access_.users().revision(), ctx_.machine.keyspaces().version()};
  if (std::exchange(checked_versions_, versions) != versions) {
    watches_.recheck();
    listeners_.recheck();
  }
  watches_.advance();
  if (ctx_.task.suspended()) return;  // the events of that command may be rolled back
  KeyEvents& events = ctx_.machine.key_events();
  listeners_.tell(events.take());
  events.want(listeners_.any());
}

void WatchService::end_all(const Refusal& why) {
  watches_.end_all(why);
  listeners_.end_all(why);
}

void WatchService::on_installed() {
  watches_.hold(false);
  listeners_.end_all(
      {Reason::kRecovering, ctx_.config.name +
                                " caught up from a snapshot, so some keyspace notifications were "
                                "skipped. Subscribe again and reread the keys."});
}

}  // namespace capstan::cp
