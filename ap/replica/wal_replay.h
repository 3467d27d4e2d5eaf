// Replays the WAL over the state of the last checkpoint. It exists only during recovery. Dots that
// the checkpoint covers are skipped one by one, so the checkpoint can be ahead of any record.
//
// A record after a gap in the WAL may depend on missing ones. A delta names its dependencies, so
// the causal delivery check decides. A slice depends on the whole state, so it is skipped. The
// peers have all that is skipped. The skipped records can outlast the segment with the gap, so the
// next checkpoint records where the replayed WAL ended, and later starts ignore what precedes that.
//
// The WAL cannot report further damage before a gap. The records of the start that recovers from a
// gap therefore depend on nothing earlier but the state that its mark names: it logs the lists of
// retired actors again. A delta that still cannot be applied reopens the gap.
//
// Invariant: the parts of a split bucket are applied together or not at all. Cells that no vector
// covers would never be sent to a peer, and would show up as a divergence. The same holds for the
// parts of a split batch, which would show half of a transaction.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "ap/replica/log_record.h"
#include "ap/replica/rebuild.h"
#include "ap/replica/remote_applier.h"
#include "engine/engine.h"

namespace capstan::ap {

class WalReplay {
 public:
  WalReplay(Table& table, PeerTable& peers, CausalState& causal, ProvisionalWrites& provisional,
            ExposedWrites& exposed, Rebuild& rebuild, RemoteApplier& applier,
            ConflictLog& conflicts, const KeyStore& keys, std::function<void()> use_keys,
            std::function<Stamp()> provisional_stamp)
      : table_(table),
        peers_(peers),
        causal_(causal),
        provisional_(provisional),
        exposed_(exposed),
        rebuild_(rebuild),
        applier_(applier),
        conflicts_(conflicts),
        keys_(keys),
        use_keys_(std::move(use_keys)),
        provisional_stamp_(std::move(provisional_stamp)) {}

  // Returns true if it found a gap that no earlier start has recovered from. The caller must then
  // choose its actor and call record_gap() before it logs anything else.
  bool run(const Recovered& recovered);
  void record_gap(const Recovered& recovered, Journal& journal);

 private:
  // The latest start after a gap that the checkpoint includes.
  struct GapRecovery {
    Incarnation start = 0;
    std::uint64_t position = 0;  // its records begin here or later
  };

  GapRecovery checkpointed_recovery() const;
  std::uint64_t gap_number() const;
  Incarnation start_after_gap(const RecoveredRecord& record, Incarnation checkpointed) const;
  void replay(const LogRecord& record, bool after_gap);
  void replay_provisional(const LogRecord& record, bool after_gap);
  bool is_provisional(const Actor& actor) const;
  void replay_batch(const LogRecord& record, bool after_gap);
  void replay_delta(const LogRecord& record, Delta delta, bool after_gap);
  void replay_followers();
  void replay_slice(const LogRecord& record);
  void replay_key_parts();

  Table& table_;  // for Space::kMeta only
  PeerTable& peers_;
  CausalState& causal_;
  ProvisionalWrites& provisional_;
  ExposedWrites& exposed_;
  Rebuild& rebuild_;
  RemoteApplier& applier_;
  ConflictLog& conflicts_;
  const KeyStore& keys_;
  std::function<void()> use_keys_;
  std::function<Stamp()> provisional_stamp_;  // see ap/replica/timestamp_repair.h
  bool has_skipped_ = false;   // a delta that lacks its predecessor or its list of retired actors
  bool holds_record_ = false;  // the checkpoint stores keys, and the record is one of rows
  std::vector<std::pair<SyncSlice, SliceContext>> parts_;  // of a split bucket
  std::vector<std::pair<LogRecord, Delta>> batch_parts_;
  std::vector<Delta> followers_;  // of the next merge
  Actor continuing_actor_;        // its next batch is not the last part
  Actor provisional_actor_;       // its writes are provisional at this point of the WAL
};

}  // namespace capstan::ap
