// Finds and discards writes that are older than a collected tombstone (I9 in ap/replica/replica.h).
//
// One replica alone can hold a write of a retired actor: its disk was restored from a copy, or the
// write came from a member that was then removed. The others did not wait for that write, and may
// have deleted the key and collected the tombstone. The write would lose where the tombstone
// remains and win where it is gone, although the vectors are equal.
//
// A register write is therefore refused if its actor is retired, it is older than a collected
// tombstone, and the key has no register. It goes to the conflict log, from where it can be
// restored. The key is deleted again, so that all replicas agree. The ledger knows the recently
// deleted keys, and a write to any other key is accepted. Either side of a sync can notice first:
//
//   the receiver of the write, by its own GC horizon
//   the holder of the write, at the end of a full sync, by the other side's horizon
//
// The holder does not know the deleted keys, so it would discard every older write. The side with
// the later horizon therefore pulls before it serves a full sync (Stability::must_pull_first).
//
// A full sync transfers the horizon without the deleted keys. A receiver with such a horizon
// accepts the write if the sender has seen every collected delete, because it has survived them.
// It also accepts a write that all members once had, because it has then lost that write itself.
//
// The same applies to an actor's counter slot that others have partly seen, reset and collected,
// because the amount that they reset is unknown. A slot without a sum, as in a set, stays present.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "ap/replica/local_writer.h"
#include "ap/replica/stability.h"

namespace capstan::ap {

class StaleWrites {
 public:
  StaleWrites(Journal& journal, const CausalState& causal, CellStore& cells,
              const ExposedWrites& exposed, const Stability& stability, LocalWriter& writer)
      : journal_(journal),
        causal_(causal),
        cells_(cells),
        exposed_(exposed),
        stability_(stability),
        writer_(writer) {}

  // These append the stale writes to `out`.
  void find_incoming(const SyncSlice& slice, KeyDots& out) const;
  // The other side has seen `theirs` of this bucket, and has collected tombstones up to
  // `forgotten`.
  void find_local(Bucket bucket, const VersionVector& theirs, Stamp forgotten, KeyDots& out) const;
  // The other side has seen `theirs` and holds `other`, which can be null.
  static void find_slots(const std::string& key, const Counter& counter, const Counter* other,
                         const BucketContext& theirs, KeyDots& out);

  // These record the loss and queue a delete. The second removes the slots that `drops` names.
  void discard_register(const std::string& key, const LwwTag& tag, const std::string& value);
  void discard_slots(const std::string& key, Counter& counter, const KeyDots& drops);
  void write_deletes();

 private:
  void log_loss(const std::string& key, const LwwTag& tag, const std::string& value);

  Journal& journal_;
  const CausalState& causal_;
  CellStore& cells_;
  const ExposedWrites& exposed_;
  const Stability& stability_;
  LocalWriter& writer_;
  // A slot without an actor stands for the register.
  std::vector<std::pair<std::string, CounterSlot>> deletes_;
};

}  // namespace capstan::ap
