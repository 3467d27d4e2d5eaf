// Gives requests their consistency levels, with the rounds of ap/engine/quorums.h.
//
//   admit() ─► held until is_ready() ─► runs locally ─► its reply waits in confirming()
//
// A write first reads at its read level. One that only adds or overwrites reads at the weaker of
// its two levels. A bounded read on a replica that may be too old becomes a read at `all`.
//
// Invariants:
//   G1  A request fails only before it has run. An unconfirmed write has an unknown outcome.
//   G2  At `quorum`, a request runs on a replica that holds every write that was acknowledged at
//       `quorum` before the request began. A write therefore follows those writes causally, and no
//       conflict rule or clock decides between them.
//
// Even a plain put needs that read. It must get a later timestamp than the value that it replaces,
// and it removes only the increments, elements and TTL that it has seen. To apply it at once and
// again after the votes would let readers and watchers see it twice.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <expected>
#include <optional>
#include <string>

#include "ap/engine/quorums.h"

namespace capstan::ap {

// Whether a request at this level may have to wait for other replicas.
inline bool needs_peers(ConsistencyLevel level) {
  return level == ConsistencyLevel::kBounded || level >= ConsistencyLevel::kQuorum;
}

// What a request waits for before it runs.
struct ReadBarrier {
  std::uint64_t round = 0;  // 0: nothing
  Micros since = 0;
  ConsistencyLevel level = ConsistencyLevel::kLocal;  // as the client knows it
};

class LevelGate {
 public:
  static constexpr Micros kWaitMax = 5 * kSecond;

  // `now` follows the turns of the engine.
  LevelGate(const EngineConfig& config, const Now& now, const Replica& replica, Quorums& quorums)
      : config_(config), now_(now), replica_(replica), quorums_(quorums) {}

  std::expected<ReadBarrier, Refusal> admit(const Request& request);
  std::expected<bool, Refusal> is_ready(const Request& request, ReadBarrier barrier);
  // Whether a bounded read needs no peer.
  bool is_fresh(Micros max_age) const;
  // Why a write must not be applied now.
  std::optional<Refusal> write_refusal(const Request& request);
  // The returned answer holds a successful reply until enough replicas have the write.
  Answer confirming(const Request& request, Answer answer);

  // Answers the writes that are confirmed, or that can no longer be confirmed in time.
  void advance();
  void abandon_writes();
  // Includes the writes that still wait for the local disk.
  bool has_writes() const { return open_writes_ > 0; }

 private:
  struct Write {
    Reply reply;
    Answer answer;
    VersionVector wanted;
    std::uint64_t round;
    Micros deadline;
  };

  Refusal refusal(Consistency levels, ConsistencyLevel level, const std::string& cause) const;
  void finish(Write write, ConsistencyLevel level, int holders, const std::string& cause);

  const EngineConfig& config_;
  const Now& now_;
  const Replica& replica_;
  Quorums& quorums_;
  std::array<std::deque<Write>, 2> writes_;  // at `quorum` and at `all`, by round
  std::size_t open_writes_ = 0;
  Micros next_expiry_check_ = 0;
  std::uint64_t read_round_ = 0;       // the latest round that has ended a barrier
  std::optional<Micros> complete_at_;  // the start of the latest confirmed read at `all`
};

}  // namespace capstan::ap
