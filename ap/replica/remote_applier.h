// Merges the deltas and sync slices of other replicas into the cells (crdt/cell.h), logs them, and
// records in the write ledger (ap/replica/books.h) which writes they replaced.
//
// Invariants (I3 and I5 in ap/replica/replica.h): a delta is applied only after its dependencies.
// The vectors cover a dot only after its cell has been merged.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "ap/replica/delta_buffer.h"
#include "ap/replica/key_merger.h"
#include "ap/replica/local_writer.h"
#include "ap/replica/log_record.h"
#include "ap/replica/stability.h"
#include "ap/replica/stale_writes.h"

namespace capstan::ap {

// What the slices of a sync have shown of the server so far.
struct SyncProgress {
  VersionVector first_vector;  // the complete session covers this
  VersionVector vector;        // the latest
  std::map<Bucket, VersionVector> ahead;
  std::shared_ptr<const DeletedKeys> deleted = {};  // required with `listing`
  std::shared_ptr<KeyListing> listing;  // the local keys at the start of a full sync, or null
};

class RemoteApplier {
 public:
  RemoteApplier(Journal& journal, CausalState& causal, CellStore& cells, DeltaBuffer& buffer,
                Stability& stability, LocalWriter& writer, StaleWrites& stale, KeyStore& keys,
                KeyMerger& merger)
      : journal_(journal),
        causal_(causal),
        cells_(cells),
        buffer_(buffer),
        stability_(stability),
        writer_(writer),
        stale_(stale),
        keys_(keys),
        merger_(merger) {}

  // Applies and logs a new delta, or buffers it until its dependencies have arrived.
  void receive(MemberId from, Delta&& delta);
  // Applies and logs one read of a sync server. It has several parts if a bucket was split.
  void receive(const std::vector<SyncSlice>& parts, const SyncProgress& progress);
  // Merges a part of a large key that is not the last one. It logs nothing.
  void merge_key_part(const SyncSlice& part, const SyncProgress& progress);
  // These do not log, and serve WAL replay too. They skip the dots that are covered.
  void apply(Delta& delta);  // moves the values out
  void apply(const SyncSlice& slice, const SliceContext& context,
             const DeletedKeys* deleted = nullptr);

  KeyMerger& keys() { return merger_; }
  const DeltaBuffer& buffer() const { return buffer_; }
  // How often a write older than a collected tombstone has revived its key.
  std::uint64_t resurrections() const { return resurrections_ + merger_.resurrections(); }

 private:
  enum class Source : std::uint8_t { kDelta, kExpiryDelta, kSlice };
  // The origin of an incoming cell.
  struct Sender {
    Source source;
    BucketContext seen;
    Dot write = {};       // of a delta
    LwwTag lost_to = {};  // has a dot if the write discards additions that lost
    // Whether the sender had seen `dot`.
    bool operator()(const Dot& dot) const {
      if (source != Source::kSlice && dot.actor == write.actor)
        return dot.sequence < write.sequence;
      return seen.covers(dot);
    }
  };

  void deliver(Delta& delta);
  void drain_buffer();
  KeyDots find_collected(const std::vector<SyncSlice>& parts, const SyncProgress& progress) const;
  bool lacks_value(const CellState& state) const;
  void drop(const std::string& key, const Dot& dot, bool sender_saw);
  void merge(Bucket bucket, const std::string& key, Cell&& incoming, const Sender& sender);
  std::int64_t deadline_of(const std::string& key, const Cell& loser) const;
  void note_hidden_increments(const std::string& key, const Cell& cell);
  void note_register(const std::string& key, RegisterMerge outcome, const Cell& local,
                     const Cell& incoming, const Sender& sender);
  void note_counter(const std::string& key, const Counter& local, const Counter& incoming,
                    const Sender& sender);
  void note_replaced(const Dot& dot, Source source);

  Journal& journal_;
  CausalState& causal_;
  CellStore& cells_;
  DeltaBuffer& buffer_;
  Stability& stability_;
  LocalWriter& writer_;
  StaleWrites& stale_;
  KeyStore& keys_;
  KeyMerger& merger_;
  std::uint64_t resurrections_ = 0;
};

}  // namespace capstan::ap
