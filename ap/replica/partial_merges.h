// The large keys that a staged sync (ap/replica/sync_stage.h) has begun to merge in parts.
//
//     first part ──► further parts ──► last part, with the rest of its bucket
//     └───── staged in a checkpoint ─┘ └────────────── in the WAL ──────────┘
//
// The first part joins the head, and each part joins its cells. All parts use the head and the
// clock from before the first one, so together they equal one merge (crdt/key/key.h). This class
// keeps both in the table, and a restart continues with the parts that the checkpoint lacks. The
// WAL record of the last part has the clock too, and its replay first merges those parts.
//
// Invariants: no version vector covers the new writes of a key that is listed here. No request
// reads the key, no delta or local write changes it, and no garbage is collected.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "ap/replica/log_record.h"
#include "ap/wire/message.h"
#include "core/storage/table.h"

namespace capstan::ap {

// Identifies the state that a part belongs to.
std::uint64_t merge_id(ByteView key, const KeyState& part, const SyncSlice& slice);

class PartialMerges {
 public:
  struct Merge {
    std::uint64_t id;
    KeyClock clock;
    KeyHead before;
    std::uint64_t stale_rows = 0;
  };

  explicit PartialMerges(Table& table) : table_(table) {}

  // Call this before WAL replay.
  void load();

  bool any() const { return !merges_.empty(); }
  bool has(ByteView key) const { return any() && merges_.contains(key); }
  std::vector<std::string> keys() const;
  // Rises with each part while a key is listed, and is 0 otherwise.
  std::uint64_t progress() const { return any() ? parts_ : 0; }
  // Null unless an earlier part of this state is merged. WAL replay can bring an older state.
  const Merge* find(ByteView key, const KeyState& part, const SyncSlice& slice) const;
  // Of the merges that have their last part in `slice`.
  MergeClocks clocks_of(const SyncSlice& slice) const;

  void begin(const std::string& key, const KeyState& part, const SyncSlice& slice,
             const KeyHead& before, KeyClock clock);
  // Call this after each part but the last. ap/replica/stale_keys.h may write only after that one.
  void add_part(const std::string& key, ByteView stale_writes);
  // Returns the stale writes of all parts.
  std::string end(const std::string& key);
  void clear();

 private:
  Table& table_;
  std::map<std::string, Merge, std::less<>> merges_;
  std::uint64_t parts_ = 0;
};

}  // namespace capstan::ap
