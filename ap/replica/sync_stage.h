// Stages a sync of several slices in the table, and publishes it as one logical step.
//
//   empty ─add()─► receiving ─last slice─► complete ─checkpoint─► publishing ─publish()*─► empty
//
// Readers see nothing of a sync until a checkpoint holds all of it. The publication then finishes
// without the peer, also after a restart. It merges one bucket after the other. A request runs only
// when is_current() holds for its keys, and their buckets go first. Each request therefore sees the
// whole sync. Requests for a few rows go first, and the larger ones then take turns.
//
// An interrupted sync stays staged. A later session continues it if its server has seen all that
// the earlier one had, and still holds the tombstones of all later deletes. It then brings only the
// difference for the staged buckets. The sync is kept as long as it has a missing write and some
// member may continue it. Its keys reserve what they need (crdt/key/key.h), so it stops no freeing.
//
// A large key takes a step for each of its parts (ap/replica/partial_merges.h). Other buckets take
// turns with it.
//
// Invariants: no bucket is merged before the checkpoint. The pieces of a bucket are merged in the
// order of their arrival, and none of its staged keys is current before the last one. Merging a
// piece again after a crash changes nothing.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/peer_table.h"
#include "ap/replica/remote_applier.h"
#include "ap/replica/staged_keys.h"
#include "ap/replica/staged_pieces.h"
#include "core/api/key_range.h"

namespace capstan::ap {

class SyncStage {
 public:
  SyncStage(const ReplicaOptions& options, Table& table, Journal& journal, CausalState& causal,
            CellStore& cells, PartialMerges& partial, RemoteApplier& applier)
      : options_(options),
        table_(table),
        journal_(journal),
        causal_(causal),
        cells_(cells),
        partial_(partial),
        applier_(applier) {}

  // Call this after WAL replay.
  void load();

  bool is_receiving() const { return phase_ == Phase::kReceiving; }
  // Whether a server that has seen `theirs` can continue the staged sync. It has garbage-collected
  // the tombstones in `trimmed`.
  bool can_continue(const VersionVector& theirs, const VersionVector& trimmed = {}) const;
  // The same, judged by the peer's last heartbeat.
  bool may_continue(const PeerTable::Peer& peer) const;
  // Whether an incomplete sync is worth keeping.
  bool is_useful(const PeerTable& peers) const;
  // The vectors of the buckets that are ahead, including what is staged for them.
  AheadVectors ahead() const;
  // Stages one read of a server. It has several parts if a bucket was split.
  void add(std::vector<SyncSlice> parts, const SyncProgress& progress, const Actor& server);
  // Moves the parts of keys from a slice to the table, apart from their last ones. They are open
  // until add() gets their read, and discard() leaves them.
  void take_key_parts(SyncSlice& slice);
  bool has_open_parts() const { return pieces_.has_open_parts(); }
  void drop_open_parts() { pieces_.drop_open_parts(); }
  // An estimate of the missing writes that are staged, from the share of the staged buckets.
  std::uint64_t staged_writes() const;
  // Erases an incomplete sync.
  void discard();
  // Erases a sync of rows, in any phase, when the replica begins to store keys.
  void drop() { clear(); }

  // Whether a complete sync has yet to be merged. No other sync may start until then.
  bool is_complete() const { return phase_ >= Phase::kComplete; }
  // The writes that the latest complete sync has brought or will bring.
  const VersionVector& promised() const { return promised_; }
  bool needs_checkpoint() const { return phase_ == Phase::kComplete; }
  // Call this directly before the table is frozen.
  void checkpoint_begins();
  bool is_publishing() const {
    return phase_ == Phase::kPublishing || (phase_ == Phase::kCheckpointing && !table_.freezing());
  }

  // Whether the client keys in `bounds` have no staged rows left. If not, their buckets go first.
  bool is_current(const KeyBounds& bounds);
  // `paused`: only the buckets that requests wait for may be merged.
  bool can_publish(bool paused) const;
  // Merges about a slice.
  void publish();
  // Merges the buckets of the keys that are partly merged, as WAL replay would.
  void finish_partial_merges();

 private:
  enum class Phase : std::uint8_t { kEmpty, kReceiving, kComplete, kCheckpointing, kPublishing };
  // The buckets below `end_bucket` are staged as of `vector`.
  struct Coverage {
    std::uint16_t end_bucket = 0;
    VersionVector vector;
  };

  // Buckets in the order in which requests began to wait for them. Each enters once per sync, and
  // returns to the end until it is merged.
  struct BucketQueue {
    std::deque<Bucket> buckets;
    std::bitset<kBuckets> entered;
  };

  void add_bucket(SyncSlice piece);
  void index_keys(const SyncSlice& piece);
  void save();
  VersionVector already_held() const;
  bool is_outdated() const;
  bool can_merge(const BucketQueue& queue) const;
  bool has_listing();
  std::size_t merge_bucket(Bucket bucket);
  void finish();
  void clear();

  const ReplicaOptions& options_;
  Table& table_;  // for Space::kMeta only
  Journal& journal_;
  CausalState& causal_;
  CellStore& cells_;
  PartialMerges& partial_;
  RemoteApplier& applier_;

  // The state row holds these.
  Phase phase_ = Phase::kEmpty;
  std::vector<Coverage> coverage_;  // of the sessions in order, so end_bucket falls
  bool full_ = false;               // a session was a full sync, which can drop any key
  VersionVector held_;              // already_held() at the latest add()
  VersionVector trimmed_;
  SyncSlice last_;  // of a complete sync, without cells

  Actor server_;  // of the latest add()
  VersionVector promised_;
  StagedPieces pieces_{table_};
  StagedKeys keys_{8 * options_.index_bytes_max};  // empty if full_
  BucketQueue small_reads_, large_reads_;
  bool has_waiter_ = false;              // a request that needs many buckets
  std::shared_ptr<KeyListing> listing_;  // the local keys, if full_
  std::uint64_t last_step_ = 0;          // the journal's number
};

}  // namespace capstan::ap
