// The answering side of anti-entropy. It sends the cells that the requester lacks, bucket by
// bucket, in slices of up to 1 MiB. All slices of a session come from one snapshot
// (ap/replica/cell_snapshots.h). No snapshot is taken while the replica publishes a sync itself,
// or has yet to publish a converted key (ap/legacy/legacy.h).
//
// A requester below the GC horizon, such as a restored backup, needs a full sync (I8 in
// ap/replica/replica.h). The replicas then use a sketch (ap/wire/sketch.h) to find the cells that
// differ:
//
//     client ── SyncRequest, one digest per bucket ──► server
//     client ◄─ SketchWanted, the buckets that differ ─ server
//     client ── Sketch ──────────────────────────────► server    repeated with more symbols
//     client ◄─ SyncSlice, SyncSlice ... ───────────── server
//
// Buckets are sent whole if the requester is empty, if there is little to save, or if so much
// differs that symbols would cost as much.
//
// Invariants: a peer has at most one session, with at most two unacknowledged slices. A slice
// leaves only after the state that it shows is durable.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/key_source.h"
#include "ap/replica/local_writer.h"
#include "ap/replica/stability.h"
#include "ap/replica/sync_stage.h"
#include "core/util/random.h"

namespace capstan::ap {

// The caller passes in messages of known peers only.
class SyncServer {
 public:
  SyncServer(const ReplicaOptions& options, Rng& rng, Journal& journal, const CausalState& causal,
             CellStore& cells, const KeyStore& keys, const ExposedWrites& exposed,
             const Stability& stability, LocalWriter& writer, const SyncStage& stage)
      : options_(options),
        rng_(rng),
        journal_(journal),
        causal_(causal),
        cells_(cells),
        keys_(keys),
        exposed_(exposed),
        stability_(stability),
        writer_(writer),
        stage_(stage) {}

  // Returns true if the session has begun to send a snapshot of the current state.
  bool receive(MemberId from, const SyncRequest& request);
  void receive(MemberId from, const SyncMore& more);
  void receive(MemberId from, Sketch sketch);
  // Advances listings and comparisons, and expires idle sessions.
  void tick();
  void cancel(MemberId peer);
  void remove_peer(MemberId peer);
  // A full sync relies on the change index from its start, so no tombstone may be collected.
  bool serves_full_sync() const;
  // Any other sync needs the entries that its requester lacks. They can look stable, if the
  // requester has lost those writes and its heartbeat is late. These are the writes that may leave
  // the index, or nullopt for all.
  std::optional<VersionVector> held_by_requesters() const;
  // A requester that reports all it has asked for has probably left its session. The session then
  // needs no entries, and ends when one of them leaves.
  void note_heartbeat(MemberId from, const VersionVector& vector);

 private:
  enum class Comparison : std::uint8_t { kNone, kRunning, kDone };
  struct Session {
    SyncRequest request;
    std::optional<VersionVector> offered;  // our vector at the request, until it is reported
    std::uint32_t run = 0, next_number = 0;
    std::uint16_t next_bucket = 0;
    bool in_bucket = false;  // `keys` belong to next_bucket, which is partly sent
    std::deque<std::string> keys;
    KeySource source;
    int credit = 0;
    TransferTimer timer;
    bool waits_for_publication = false;

    // The replica at the first slice.
    std::shared_ptr<CellSnapshot> snapshot;
    VersionVector vector, trimmed;
    AheadVectors ahead;
    Stamp forgotten;
    std::shared_ptr<const DeletedKeys> deleted;
    std::bitset<kBuckets> whole;  // the buckets that are sent whole

    // For a full sync only.
    std::shared_ptr<KeyListing> listing;
    Comparison comparison = Comparison::kNone;
    SymbolRange ours;
    std::vector<Symbol> theirs;      // the same range; empty until it arrives
    std::vector<Symbol> difference;  // of all earlier ranges
    std::size_t symbols_max = 0;
  };

  void compare_or_serve(MemberId to, Session& session);
  void request_symbols(MemberId to, Session& session);
  void compare(MemberId to, Session& session);
  void send_keep_alive(MemberId to, const Session& session);
  // Erases the session after its last slice.
  void serve(MemberId to, Session& session);
  bool needs_whole(const SyncRequest& request, Bucket bucket) const;
  void take_snapshot(Session& session);
  SyncSlice next_slice(Session& session, std::size_t slice_bytes);
  std::optional<CellState> read_item(Session& session, std::size_t bytes);
  void gather(Session& session, Bucket bucket);

  const ReplicaOptions& options_;
  Rng& rng_;
  Journal& journal_;
  const CausalState& causal_;
  CellStore& cells_;
  const KeyStore& keys_;
  const ExposedWrites& exposed_;
  const Stability& stability_;
  LocalWriter& writer_;
  const SyncStage& stage_;
  std::map<MemberId, Session> sessions_;
  std::map<MemberId, std::uint64_t> finished_;  // each peer's last completed session
  std::uint64_t ticks_ = 0;
};

}  // namespace capstan::ap
