// The layer below the components of cp::Engine: ports, Raft, the state machine and the clock.
//
// Components hold a const reference. They can call the objects that it refers to, but only the
// engine changes its values. Everything runs on the engine's thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "core/util/hash.h"
#include "core/util/sliced_task.h"
#include "cp/raft/ports.h"
#include "cp/raft/raft.h"
#include "cp/state/state_machine.h"
#include "engine/engine.h"

namespace capstan::cp {

inline constexpr Micros kResendAfter = 200 * kMillisecond;
inline constexpr Micros kRequestTimeout = 5 * kSecond;
inline constexpr std::string_view kNotApplied = " Not applied; safe to retry.";
// The bits of a message number above these identify the start that sent it.
inline constexpr int kForwardSeriesBits = 32;

// A large message takes longer to store, and needless copies would delay everything else.
constexpr Micros resend_timeout(std::size_t message_bytes) {
  return (1 + static_cast<Micros>(message_bytes >> 20)) * kResendAfter;
}

inline Refusal safe_to_retry(Reason reason, const std::string& cause) {
  return {reason, "refused: " + cause + std::string(kNotApplied)};
}

struct Context {
  const EngineConfig& config;
  Base& base;
  Disk& disk;
  Sender& sender;
  Table& table;
  StateMachine& machine;
  Raft& raft;
  Rng& rng;
  const Actor actor{config.node, config.incarnation};
  const std::shared_ptr<char> lifetime = std::make_shared<char>();

  Now now = {};
  std::uint64_t ticks = 0;
  EntryId applied = {};     // never beyond Raft's commit index
  bool installing = false;  // a snapshot is replacing the state, which must not be read
  bool stopping = false;
  // Runs commands and long reads. While one is suspended, only Raft advances: nothing else may
  // change the state machine or serve its keys.
  mutable SlicedTask task = {};

  Micros since(Micros time) const { return now.monotonic - time; }
  Micros deadline(const Request& request) const {
    return now.monotonic +
           (request.timeout > 0 ? std::min(request.timeout, kRequestTimeout) : kRequestTimeout);
  }
  void send(MemberId to, Body&& body) const { sender.send(to, {raft.term(), std::move(body)}); }
  void request_turn() const {
    if (config.wants_turn) config.wants_turn(0);
  }

  // A joining member relies on its flags until the log names it.
  bool is_witness() const {
    if (const Member* known = raft.record(config.self)) return known->witness;
    const auto self = std::ranges::find(config.members, config.self, &Member::id);
    return self != config.members.end() && self->witness;
  }

  // Any start but the first may be from a copy of the disk, and then repeats an incarnation. Random
  // origins keep its numbers apart. A write sequence stays below 2^53, so it is exact in JSON.
  std::uint64_t seed(ByteView purpose) const {
    return xxh3(purpose, config.seed ^ config.incarnation);
  }
  std::uint64_t sequence_origin() const {
    return config.incarnation > 1 ? seed("writes") >> 12 : 0;
  }
  std::uint64_t message_origin() const {
    return config.incarnation > 1 ? seed("messages") >> 35 << kForwardSeriesBits : 0;
  }

  Reply reply() const {
    Reply out;
    out.header = {config.cluster, config.self, machine.revision(), raft.term()};
    out.durability = disk.durability();
    return out;
  }
  Reply refusal(Refusal why) const {
    Reply out = reply();
    out.outcome = Outcome::kFailed;
    out.reason = why.reason;
    out.detail = std::move(why.detail);
    out.lacks_leader = why.lacks_leader;
    return out;
  }

  // Wraps a disk completion so that it does nothing after this context is destroyed.
  template <class F>
  auto guard(F function) const {
    return [alive = std::weak_ptr<char>(lifetime),
            function = std::move(function)](auto&&... args) mutable {
      if (!alive.expired()) function(std::forward<decltype(args)>(args)...);
    };
  }
};

}  // namespace capstan::cp
