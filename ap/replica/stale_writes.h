// Finds and discards writes that are older than a collected tombstone (I9 in ap/replica/replica.h).
//
// One replica alone can hold a write of a retired actor: its disk was restored from a copy, or the
// write came from a member that was then removed. The others did not wait for that write, and may
// have deleted the key and collected the tombstone. The write would lose where the tombstone
// remains and win where it is gone, although the vectors are equal.
//
// A register write is therefore refused if its actor is retired, the other replica has no register
// for its key, and that replica may have collected a later delete of the key. The write goes to the
// conflict log, from where it can be restored. The key is deleted again, so that all replicas
// agree. Either side of a sync can notice first, and both apply ap/replica/late_write.h:
//
//   the receiver of the write, by its own list of deleted keys (ap/replica/collected_deletes.h)
//   the holder of the write, by the list that the other side sends with a full sync
//
// A delete that has left the list can concern any key. It does not count against a write whose
// holder has seen it, or a write that all members once had.
//
// The same applies to an actor's counter slot that others have partly seen, reset and collected,
// because the amount that they reset is unknown. A slot without a sum, as in a set, stays present.
//
// An addition to a remove-wins set is merged and then discarded if it may have missed a removal
// (ap/replica/unstamped_deletes.h). The sync's WAL record names it, so that a crash between the two
// steps does not keep it.
#pragma once

#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/local_writer.h"
#include "ap/replica/stability.h"
#include "ap/wire/packed_parts.h"

namespace capstan::ap {

class StaleWrites {
 public:
  // No write has this sequence. A dot with it stands for its actor's late addition.
  static constexpr Sequence kLateAddition{kSequenceMax};

  StaleWrites(Journal& journal, const CausalState& causal, CellStore& cells,
              const ExposedWrites& exposed, const Stability& stability, LocalWriter& writer)
      : journal_(journal),
        causal_(causal),
        cells_(cells),
        exposed_(exposed),
        stability_(stability),
        writer_(writer) {}

  // Whether the local register is stale. The other side has not seen it, and has none for the key.
  bool is_stale(const std::string& key, const Cell& local, const DeletedKeys& theirs) const;
  // These append the stale writes to `out`.
  void find_incoming(const SyncSlice& slice, KeyDots& out);
  // The other side has seen `theirs` and holds `other`, which can be null.
  void find_local_slots(const std::string& key, const Counter& counter, const Counter* other,
                        const BucketContext& theirs, const SyncSlice& slice,
                        const DeletedKeys& deleted, KeyDots& out);

  // These record the loss and queue a delete. The second removes the slots that `drops` names.
  void discard_register(const std::string& key, const LwwTag& tag, const std::string& value);
  void discard_slots(const std::string& key, Counter& counter, const KeyDots& drops);
  void discard_addition(const std::string& key, const Actor& actor);
  void write_deletes();

 private:
  static void find_slots(const std::string& key, const Counter& counter, const Counter* other,
                         const BucketContext& theirs, KeyDots& out);
  bool is_late_addition(const std::string& key, const Counter& counter, const Counter* other,
                        const BucketContext& theirs, const SyncSlice& slice) const;
  bool undoes_delete(const LwwTag& write, Stamp deleted_until) const;
  void log_loss(const std::string& key, const LwwTag& tag, const std::string& value);

  Journal& journal_;
  const CausalState& causal_;
  CellStore& cells_;
  const ExposedWrites& exposed_;
  const Stability& stability_;
  LocalWriter& writer_;
  // A slot without an actor stands for the register.
  std::vector<std::pair<std::string, CounterSlot>> deletes_;
  std::map<std::string, std::set<Actor>> removed_additions_;
};

}  // namespace capstan::ap
