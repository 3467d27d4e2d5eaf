// The watch streams and keyspace notification streams of one member.
//
// Access is checked when a watch is created, and again for every watch when users, roles or
// keyspaces change. No watch reads the history while a snapshot is being installed.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "cp/engine/access_control.h"
#include "cp/engine/context.h"
#include "cp/state/watch_history.h"
#include "engine/key_events.h"
#include "engine/watches.h"

namespace capstan::cp {

class WatchService {
 public:
  WatchService(const Context& ctx, AccessControl& access) : ctx_(ctx), access_(access) {}

  // With a `refusal`, the stream ends with its first message.
  std::unique_ptr<WatchStream> open(WatchOptions options, std::optional<Refusal> refusal = {});
  // Ends the streams that require a leader after three election timeouts without one.
  void tick(Micros leaderless_for);
  // Delivers the changes that were applied in this turn.
  void publish();
  void end_all(const Refusal& why);
  void on_installing() { watches_.hold(true); }
  void on_installed();

  const Watches& watches() const { return watches_; }

 private:
  const Context& ctx_;
  AccessControl& access_;
  MvccHistory history_{ctx_.machine.mvcc()};
  Watches watches_{history_, ctx_.config.watches, [this] { return ctx_.reply().header; }};
  KeyListeners listeners_{ctx_.config.watches, [this] { return ctx_.reply().header; }};
  std::pair<std::uint64_t, std::uint64_t> checked_versions_;  // of the users and the keyspaces
};

}  // namespace capstan::cp
