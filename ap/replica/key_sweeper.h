// The background work on AP keys: it writes the expiries that are due, frees hidden values and
// collects garbage. None of it changes a read (law 3 in crdt/key/key.h), so the caller decides only
// by cost when it runs.
//
//     deadline ─► expiry ─► 250 ms ─► values freed ─► stable ─► delete ─► stable ─► cells removed
//
// Only a stable expiry becomes a delete. The time in a heartbeat cannot rule out a renewal, because
// the sender's clock can step back.
//
// All state that a restart needs is in ap/replica/key_schedule.h.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/key_editor.h"
#include "ap/replica/stability.h"

namespace capstan::ap {

class KeySweeper {
 public:
  // The cells of one call, which take a few milliseconds.
  static constexpr std::size_t kCellsPerCall = 2048;

  struct Permissions {
    VersionVector stable;     // empty while garbage must stay
    bool may_release = true;  // false while a staged sync needs its reservations
    bool may_write = true;
    bool is_first = true;  // the other members leave the writes to the first one for a while
  };

  KeySweeper(const CausalState& causal, KeyStore& keys, Stability& stability, LocalWriter& writer,
             KeyEditor& editor)
      : causal_(causal), keys_(keys), stability_(stability), writer_(writer), editor_(editor) {}

  // Of the first `limit` keys that are scheduled by then. It schedules the renewed ones again.
  struct Overdue {
    std::vector<std::string> keys;
    bool has_more = false;
  };
  Overdue overdue(std::int64_t upto, std::size_t limit);
  // Expires some keys whose deadline is not later than `upto`, in ms. The number of keys grows with
  // the writes since the last call, which `revision` counts. Both functions return whether more
  // work may be due.
  bool expire(std::int64_t upto, Revision revision);
  bool collect(const Permissions& may);

 private:
  // A visit of a large key takes several calls.
  struct Progress {
    std::string row;
    std::optional<VersionVector> hidden = {};  // when the pass that frees values began
    bool has_freed = false;
    ReplicatedKey::Sweep sweep = {};
  };

  // Returns false if the visit needs another call.
  bool visit(const KeySchedule::Visit& visit, const Permissions& may, std::size_t cells);
  void schedule_next(StoredKey& key, const Permissions& may, bool needs_write);
  // See ReplicatedKey::collect().
  VersionVector received(const StoredKey& key) const;

  const CausalState& causal_;
  KeyStore& keys_;
  Stability& stability_;
  LocalWriter& writer_;
  KeyEditor& editor_;
  Progress progress_;
  Revision expired_at_;
};

}  // namespace capstan::ap
