// The requesting side of anti-entropy. It notices missing writes, picks one peer that has them, and
// sends it the local vectors. ap/replica/sync_server.h describes the answer.
//
// A sync starts when a heartbeat shows missing dots. It starts at once if the link has just come
// back, or if their origin is unreachable. Otherwise a push is probably on its way, so it waits
// 100 ms, and for as long as the missing pushes can be in transit. A peer in another zone is asked
// last, and only by the gateway (ap/replica/zones.h).
//
// A sync that fits into one read is merged on arrival. A longer one is staged
// (ap/replica/sync_stage.h), and so is one with a key in parts. The replica then covers the vector
// that the first slice carried.
//
// Invariants: at most one session runs, and none while a complete sync is staged. Its slices are
// accepted in order, and the parts of a split bucket together.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "ap/replica/remote_applier.h"
#include "ap/replica/sync_stage.h"
#include "ap/replica/zones.h"
#include "core/util/random.h"

namespace capstan::ap {

class SyncClient {
 public:
  SyncClient(const ReplicaOptions& options, Rng& rng, Journal& journal, PeerTable& peers,
             CausalState& causal, CellStore& cells, const KeyStore& keys, LocalWriter& writer,
             RemoteApplier& applier, SyncStage& stage, const Zones& zones)
      : options_(options),
        rng_(rng),
        journal_(journal),
        peers_(peers),
        causal_(causal),
        cells_(cells),
        keys_(keys),
        writer_(writer),
        applier_(applier),
        stage_(stage),
        zones_(zones) {}

  void add_peer(MemberId peer) { lags_.try_emplace(peer); }
  void remove_peer(MemberId peer);
  void reconnected(MemberId peer);
  // Abandons a session with this peer.
  void cancel(MemberId peer);
  // Call this after PeerTable::record().
  void claim_changed(MemberId peer);
  void pause(bool paused) { paused_ = paused; }
  bool paused() const { return paused_; }
  // Whether this replica can be the gateway of its zone for `peer`.
  bool can_fetch_from(MemberId peer) const;
  // Whether a session is open, and its peer has not let the last one time out.
  bool is_served() const;

  // Advances time, and the listing or sketch of a full sync.
  void tick();
  // Asks for the slices that had to wait for a checkpoint, and starts a session if one is due.
  void request_if_due();

  // Whether `slice` is the next one of the session. receive() requires that.
  bool expects(MemberId from, const SyncSlice& slice) const;
  void receive(SyncSlice slice);
  void receive(MemberId from, const SketchWanted& wanted);
  void receive(MemberId from, const SyncRefused& refused);
  // Returns true if `more` is a keep-alive for this client's session.
  bool keep_alive(MemberId from, const SyncMore& more);

  // Takes the next slice of a sync that a client sends (ap/engine/importer.h). Its session has no
  // peer. Any result but kTaken leaves the data unchanged.
  enum class Import : std::uint8_t { kTaken, kBusy, kInterrupted };
  Import import(SyncSlice slice);

 private:
  struct Lag {
    bool reconnected = false;              // its next heartbeat can start a sync at once
    bool covered = false;                  // the local vector covers its claim
    std::optional<VersionVector> missing;  // its claim when the lag was first noticed
    std::uint64_t missing_since = 0;       // tick
    std::uint64_t heard_at = 0;            // tick of its last heartbeat
    bool timed_out = false;                // its last session did
    std::uint64_t ahead_since = 0;         // tick since which only buckets differ, or 0
  };
  struct Session {
    std::uint64_t id = 0;
    MemberId peer;
    bool requested = false;  // a full sync lists the local keys first
    bool staged = false;     // it relies on the staged buckets, or has added some
    std::uint32_t run = 0, next_number = 0;
    std::uint16_t next_bucket = 0;
    SyncProgress progress;
    std::vector<SyncSlice> parts;  // of a split bucket
    int owed = 0;                  // slices received for which no successor has been requested
    SymbolRange sketch;            // that the server has asked for; empty if none

    bool full() const { return progress.listing != nullptr; }
  };

  bool is_session(MemberId peer, std::uint64_t id) const;
  void update_lag(MemberId peer, Lag& lag);
  bool lacks_relayed(const VersionVector& theirs) const;
  bool is_arriving(const VersionVector& writes, std::uint64_t missing_since) const;
  bool is_stalled(MemberId origin, const Dot& needed, std::uint64_t missing_since) const;
  std::uint64_t ticks_to_wait(MemberId peer, const Lag& lag) const;
  bool may_ask(MemberId peer) const;
  bool has_timed_out();
  void consider_start();
  MemberId choose_peer();
  void start(MemberId peer, bool full);
  void send_request();
  void send_sketch();
  // False: the sync must begin again, and bring some keys whole.
  bool accept(std::vector<SyncSlice> parts);
  void request_more();
  void finish();

  const ReplicaOptions& options_;
  Rng& rng_;
  Journal& journal_;
  PeerTable& peers_;
  CausalState& causal_;
  CellStore& cells_;
  const KeyStore& keys_;
  LocalWriter& writer_;
  RemoteApplier& applier_;
  SyncStage& stage_;
  const Zones& zones_;
  std::map<MemberId, Lag> lags_;
  std::optional<Session> session_;
  bool paused_ = false;
  std::uint64_t ticks_ = 0, next_start_tick_ = 0;
  TransferTimer timer_;  // of the session; its backoff lasts until a slice arrives
};

}  // namespace capstan::ap
