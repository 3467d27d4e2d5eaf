// Enters the writes that leave the cells of one AP key into the write ledger (ap/replica/books.h).
//
// A delete or an expiry changes only the head, so the head tells the final status of a hidden write
// for as long as its cell is stored. A command is one write, and has the best status of its cells.
//
// Invariant: the first replica that drops a register enters it. That replica replaces it with a
// command, or merges it with a side that has not seen it. A sync from a replica that has done so
// tells no reason, and enters nothing. A crash can undo garbage collection, so every replica enters
// the garbage that leaves its cells.
#pragma once

#include <functional>

#include "ap/key/stored_key.h"
#include "ap/replica/books.h"

namespace capstan::ap {

// The writes that the stored cells of a key hold. A write of elements has not survived if `log`
// lists one of them.
void each_fate(const StoredKey& key, const ConflictLog& log,
               const std::function<void(const Dot&, WriteFate)>& visit);
// A delete visits no cell. The ledger therefore learns at a query which increments it has taken
// from a slot that has grown since.
void note_deleted_increments(Books& books, const StoredKey& key);

// Enters a write that leaves no register to tell its status, such as an EXPIRE or an increment.
void note_write(Books& books, const Dot& write, const KeyState& delta);
void note_write(Books& books, const Dot& write, const KeyChanges& changes);

// Enters the arrived registers that have lost in the merge. Its losses must be listed first.
void note_arrived_losers(Books& books, const StoredKey& key, const KeyArrival& arrival);

// The entry of ap/replica/collected_deletes.h for the hidden register of an element. That register
// has won over earlier concurrent writes, as a tombstone does.
std::string hidden_register_of(ByteView key, ByteView element);

// Lists a write that has lost. `key` and `visible` are the result of the merge. A lost string has
// the TTL that it has there, or else `deadline`.
void log_loss(Books& books, const StoredKey& key, const DotSpans& visible, const KeyLoss& loss,
              std::int64_t deadline = 0);

// The arguments must outlive the object. `before` and `now` are the visible writes.
class KeyLedger {
 public:
  KeyLedger(Books& books, const StoredKey& key, const DotSpans& before, const DotSpans& now,
            NodeId node)
      : books_(books), key_(key), before_(before), now_(now), node_(node) {}

  // `saw` is what the writer or the sender had seen, or null for everything. Returns whether
  // the cell has got a value that is older than its collected delete.
  bool replaced(const KeyPages::Replaced& old, const KeyCell& cell, const VersionVector* saw,
                bool is_slice);
  // Returns the timestamp of the register that has left, if one has.
  Stamp collected(const KeyPages::Replaced& old, const KeyCell& cell);

 private:
  void note_hidden(const Dot& write);

  Books& books_;
  const StoredKey& key_;
  const DotSpans &before_, &now_;
  NodeId node_;
};

}  // namespace capstan::ap
