// Brings each tentative expiry (ap/legacy/mark_rules.h) to its end. It sends the contents that a
// renewal has kept, and turns stable marks into tombstones.
//
// Invariants: a mark becomes a tombstone only if it is stable, or if a client has deleted or
// replaced its key. The answer for a key's own row follows the answers for its other rows.
#pragma once

#include <cstddef>
#include <deque>
#include <string>
#include <utility>

#include "ap/replica/replica.h"
#include "core/api/key_range.h"

namespace capstan::ap::legacy {

class MarkResolver {
 public:
  MarkResolver(Replica& replica, const Table& table) : replica_(replica), table_(table) {}

  // Sends a bounded number of answers. None leaves while a sync is half merged.
  void send_answers();
  // Finalizes up to `left` rows, and counts them down. Each waits `delay` for another member.
  void finalize_stable(Micros delay, std::size_t& left);

  bool is_marked(const std::string& key) const;
  // Finalizes all marks of a key, so that no renewal can restore what they hide.
  void discard(const std::string& key);

  // Whether a key or lease in `bounds` is alive, but lacks contents that a peer has yet to send.
  // `quorum_only`: only a renewal that was written at `quorum` counts.
  bool awaits_contents(const KeyBounds& bounds, bool quorum_only = false) const;

 private:
  Replica& replica_;
  const Table& table_;
  std::deque<std::pair<Micros, std::string>> stable_;  // with the monotonic time of the notice
};

}  // namespace capstan::ap::legacy
