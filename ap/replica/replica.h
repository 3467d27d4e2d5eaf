// One replica of the data as a pure state machine.
//
//   client ─► write()                     ┐                  ┌─► records    make durable, in order
//   peer   ─► receive(delta, beat, sync)  ├─► take_ready() ──┼─► send_now   may leave at once
//   timer  ─► tick()                      │                  ├─► send_after_durable   once they are
//   disk   ─► persisted()                 ┘                  └─► events     for operators
//
// Every write has a dot (actor, sequence). A cell holds the current content of a key and its dots.
// The origin of a write pushes it once, in order, to every reachable peer. A replica pulls whatever
// is still missing after that, for example after a partition or a lost frame. Nothing is queued for
// an unreachable peer. The cells and the conflict log are in the table. All other state is in
// memory, and is recovered from the last checkpoint and the WAL.
//
//   I1  A dot names one write permanently: every start takes a new actor.
//   I2  Replicas with equal vectors hold equal live cells. Each heartbeat's digest checks this.
//   I3  A vector covers a dot only if the cells hold that write or one that replaced it.
//   I4  A bucket that is ahead keeps its own vector until the replica's vector covers it.
//   I5  A delta is applied only after its dependencies. The vectors therefore show exactly whether
//       two writes were concurrent.
//   I6  A delete is a tombstone, and stays in the change index until it is stable.
//   I7  A tombstone is collected only when it is stable, never by age. Late writes of a member's
//       previous actor are refused once its new actor has been heard.
//   I8  A peer whose vector does not cover the trimmed dots gets whole buckets, not changes.
//   I9  A write is later than every delete that was collected without it. Writes that could break
//       this are rewritten (ap/replica/exposed_writes.h) or discarded (ap/replica/stale_writes.h).
//   I10 Requests see a sync all at once (ap/replica/sync_stage.h). With I5, every read therefore
//       shows whole transactions and all that they depend on.
//
// ap/wire/mutants.h has switches that break these invariants one by one.
//
// This class only dispatches to its components, which are listed at its end.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/conflict_exchange.h"
#include "ap/legacy/legacy.h"
#include "ap/replica/key_seeder.h"
#include "ap/replica/key_sweeper.h"
#include "ap/replica/rebuild.h"
#include "ap/replica/sync_client.h"
#include "ap/replica/sync_server.h"
#include "ap/replica/timestamp_repair.h"
#include "engine/engine.h"

namespace capstan::ap {

class Replica {
 public:
  Replica(ReplicaOptions options, Table& table);
  Replica(const Replica&) = delete;
  Replica& operator=(const Replica&) = delete;

  // Call this first, and once. It loads the checkpoint and replays the WAL.
  void recover(const Recovered& recovered);
  // The same for a reader of a stopped store, which must not find a key that is partly merged.
  void recover_offline(const Recovered& recovered);

  void begin_turn(Micros wall) { causal_.set_time({wall, wall, wall}); }
  void begin_turn(const ClockReading& time) { causal_.set_time(time); }
  // 10 ms have passed.
  void tick();

  // Writes `value`, or a tombstone for nullopt. The write is visible at once, and the next
  // take_ready() has its record. The writes of one iteration travel as one batch.
  //   cost  one look-up, two hashes, one insertion into the table
  Dot write(const std::string& key, std::optional<std::string> value) {
    return writer_.write(key, std::move(value), {});
  }
  // Adds to the counter under `key`, which need not exist. The register stays.
  Dot add(const std::string& key, std::int64_t by) { return writer_.add(key, by); }
  // Adds the amount that makes the counter read as `sum`. This needs cluster version 2.
  Dot add_up_to(const std::string& key, const std::string& sum, CounterKind kind) {
    return writer_.add_up_to(key, sum, kind);
  }
  // Deletes a row of a remove-wins set, and logs its additions as lost to the removal `winner`.
  void discard_additions(const std::string& key, const Dot& winner) {
    writer_.discard_additions(key, winner);
  }
  // Writes a sibling (crdt/siblings.h), so concurrent values are kept. nullopt deletes.
  Dot assign(const std::string& key, std::optional<std::string> value) {
    return writer_.assign(key, std::move(value));
  }
  // Expires a live key. No write that this replica has not seen is deleted, however early it is.
  Dot end(const std::string& key) { return writer_.expire(key); }
  // Removes some writes of `cell`, which is stored under `key`. Every other write stays.
  void remove_part(const std::string& key, const Cell& cell, const CellPart& part, bool expiry) {
    writer_.remove_part(key, cell, part, expiry);
  }
  legacy::RowExpiry& row_expiry() const { return *row_expiry_; }
  // Closes a large batch. Call it between requests, or where a long request may be split.
  void cut_if_large() { writer_.close_batch_if_large(); }
  // Runs `request` and then discards its writes. A row that is too large exceeds `budget`.
  void run_trial(RequestBudget& budget, const std::function<void()>& request) {
    keys_.set_trial(true);
    writer_.run_trial(budget, request);
    keys_.set_trial(false);
  }
  bool in_trial() const { return writer_.in_trial(); }
  // Sets or removes a row of the initial snapshot (ap/engine/beginning.h), without logging it.
  void begin_with(const Actor& origin, const std::string& key, std::optional<std::string> value) {
    keys_.holds(key) ? seeder_.seed(origin, key, std::move(value))
                     : cells_.seed(origin, key, std::move(value));
  }
  // The initial snapshot is complete.
  void begun(const Actor& origin);

  // See ReplicaOptions::stores_keys.
  bool stores_keys() const { return keys_.is_active(); }
  // See ap/legacy/legacy.h. convert() returns whether more work is due.
  bool convert(bool may_write);
  bool is_converting() const { return conversion_->is_running(); }
  std::uint64_t converted_rows() const { return conversion_->converted_rows(); }
  bool is_converted(const KeyBounds& bounds) { return conversion_->is_ready(bounds); }
  // Call this before begin_with().
  void begin_as_keys() { keys_.activate(); }
  KeyStore& key_store() { return keys_; }
  const KeyStore& key_store() const { return keys_; }
  KeyEditor& editor() { return editor_; }
  // See ap/replica/key_sweeper.h. Both return whether more work may be due.
  bool expire_keys(Micros upto) { return sweeper_.expire(upto / kMillisecond, revision()); }
  KeySweeper::Overdue overdue_keys(Micros upto, std::size_t limit) {
    return sweeper_.overdue(upto / kMillisecond, limit);
  }
  std::set<std::string> take_merged_leases() { return merger_.take_merged_leases(); }
  bool collect_keys(bool may_write, bool is_first);
  // Whether a deadline may have passed by then.
  bool may_expire(Micros upto) const {
    return stores_keys() ? keys_.schedule().may_be_due(upto / kMillisecond)
                         : cells_.expiries().maybe_due(upto / kMillisecond);
  }

  // Returns tombstones too.
  std::optional<Cell> load(ByteView key) const { return cells_.load(key); }
  void give_back(ByteView key, Cell&& cell) const { cells_.give_back(key, std::move(cell)); }

  void receive(MemberId from, Delta delta);
  // The sender is not the delta's origin.
  void receive_relayed(MemberId from, Delta delta);
  // Returns true if the sender needs a heartbeat: its actor is new, or it has used a name for the
  // retired actors that is unknown here.
  bool receive(MemberId from, const Beat& beat);
  void receive(MemberId from, const SyncRequest& request);
  void receive(MemberId from, const SyncMore& more);
  void receive(MemberId from, const SketchWanted& wanted);
  void receive(MemberId from, Sketch sketch);
  void receive(MemberId from, SyncSlice slice);
  void receive(MemberId from, const SyncRefused& refused) { client_.receive(from, refused); }
  SyncClient::Import import(SyncSlice slice);
  // Whether the peer is directly reachable, as far as membership knows.
  void peer_heard(MemberId peer, bool direct);

  // The output since the previous call. Without `pushes`, the pushes wait for a later call.
  Ready take_ready(bool pushes = true);
  bool has_pushes() const { return writer_.has_batch() || pusher_.has_batches(); }
  // The records of Ready `number`, and all earlier ones, are durable.
  void persisted(std::uint64_t number) { journal_.persisted(number); }

  // Writes the in-memory state to the table, for a checkpoint.
  void save();
  // Call this after save() if the table is then frozen for a checkpoint.
  void checkpoint_begins() { stage_.checkpoint_begins(); }

  // See ap/replica/sync_stage.h. The caller must start a checkpoint when one is needed, call
  // publish() when it can, and serve a request only when its keys are current.
  bool needs_checkpoint() const { return stage_.needs_checkpoint(); }
  bool is_catching_up() const;
  bool has_complete_sync() const { return stage_.is_complete(); }
  bool is_publishing() const { return stage_.is_publishing(); }
  // See ap/replica/partial_merges.h.
  bool has_partial_merge() const { return keys_.partial_merges().any(); }
  bool can_publish() const { return stage_.can_publish(client_.paused()); }
  void publish() { stage_.publish(); }
  bool is_current(const KeyBounds& bounds) { return stage_.is_current(bounds); }

  // Stores and logs the current state of a partition interval (ap/engine/episodes.h).
  void note_episode(const std::string& encoded);
  // The same for ap/engine/voter_state.h.
  void note_voter_state(const std::string& encoded);
  // No write may follow. The next take_ready() has the last record of this start.
  void mark_clean_stop();
  // Whether every reachable peer has reported all writes of this node durable.
  bool handed_over() const;

  // The replica's part of a heartbeat. It describes the durable state.
  Beat beat(MemberId to) const;
  const VersionVector& durable_vector() const { return journal_.durable().vector; }
  MemberId member() const { return options_.member; }
  Actor actor() const { return causal_.actor(); }
  const VersionVector& vector() const { return causal_.vector(); }
  // Includes the buckets that are ahead during a sync. A reader may have seen any of these writes.
  VersionVector shown() const { return causal_.joined_vector(); }
  // The vector at the end of the sync that is being merged, if there is one.
  VersionVector visible_vector() const {
    VersionVector all = vector();
    if (is_publishing()) all.join(stage_.promised());
    return all;
  }
  VersionVector bucket_vector(Bucket bucket) const { return causal_.context(bucket).vector(); }
  bool whole() const { return !causal_.any_ahead(); }
  // Whether the digest can differ from that of another replica with the same vectors.
  bool owes_writes() const {
    return row_expiry_->pending().owes_answers || is_converting() || has_partial_merge();
  }
  std::uint64_t ahead_hash() const { return causal_.ahead_hash() + (owes_writes() ? 1 : 0); }
  Hash128 digest() const { return cells_.digest(); }
  Revision revision() const { return cells_.revision(); }
  std::uint64_t keys() const {
    return cells_.keys() + keys_.totals().keys;
  }  // without collections that are rows
  std::uint64_t expiring_keys() const {
    return row_expiry_->expiring_keys() + keys_.totals().expiring;
  }
  std::uint64_t tombstones() const { return cells_.tombstones() + keys_.totals().with_garbage; }
  std::size_t index_size() const { return cells_.index().size(); }
  const VersionVector& trimmed() const { return stability_.trimmed(); }
  bool diverged() const { return peers_.any_diverged(); }
  // How often a write older than one of the last 65,536 collected deletes revived its key. Must be
  // 0.
  std::uint64_t returned() const { return applier_.resurrections(); }
  // See ap/replica/rebuild.h.
  bool filling() const { return rebuild_.filling(); }
  void end_filling() { rebuild_.end_filling(); }
  Rebuild& rebuild() { return rebuild_; }
  bool keeps_back() const { return rebuild_.has_salvage(); }
  // A mode switch leaves out these members. Each reports its deletes from its tombstones, so it
  // must keep those that reach this replica after the cutover. This replica keeps its own too,
  // because a full sync would pass their collection on.
  void set_excluded(std::vector<MemberId> members) { excluded_ = std::move(members); }
  // Until this is true, the data directory could be an old copy.
  bool knows_itself() const { return rebuild_.has_own_history(); }
  const SyncBytes& sync_bytes() const { return journal_.sync_bytes(); }
  // The slices of served syncs that peers have acknowledged.
  std::uint64_t slices_delivered() const { return slices_delivered_; }
  void set_list_keys_max(std::size_t keys) { options_.list_keys_max = keys; }
  void pause_pulls(bool paused) { client_.pause(paused); }
  Books& books() { return cells_.books(); }
  const Books& books() const { return cells_.books(); }
  ConflictExchange& conflicts() { return conflicts_; }
  const ConflictExchange& conflicts() const { return conflicts_; }
  const PeerTable& peers() const { return peers_; }
  const Zones& zones() const { return zones_; }
  ReplicaProgress progress() const;
  // Whether the transport holds writes for a peer.
  bool is_sending() const;
  // What `peer` has reported durable.
  VersionVector held_by(MemberId peer) const;
  // The number of keys whose current content `peer` has not reported, estimated above 10,000.
  // nullopt means that only a full sync can tell.
  //   cost  one look-up per bucket and actor, and one step per key
  std::optional<std::uint64_t> keys_lacked_by(MemberId peer) const;
  // How many members, including this one, are known to hold the write durably.
  int holders(const Dot& dot) const;

  // Sets and logs the encoded membership (ap/gossip/members.h), and sets the peers.
  void set_group(std::string group, const std::vector<MemberId>& peers);
  const std::string& group() const { return peers_.group(); }
  std::uint64_t group_hash() const { return peers_.group_hash(); }
  std::uint64_t durable_group_hash() const { return journal_.durable().group; }
  // Whether the peer has reported its state under the current membership, and that is durable here.
  bool met(MemberId peer) const { return stability_.settled(peer) != nullptr; }
  // As met(), and the peer has no salvaged writes, renewed contents or conflicts left to send.
  bool took_over(MemberId peer) const;

  // See ap/replica/provisional_writes.h. Until the close, pass in no heartbeat, delta or chunk.
  void open_provisional() { provisional_.open(causal_.clock().last()); }
  const ProvisionalWrites& provisional() const { return provisional_; }
  // Whether the current time shows that some were made with a wrong clock.
  bool needs_correction(Micros tolerance) const { return timestamps_.needs_correction(tolerance); }
  // Directly before closing. `conclusive`: a majority or the only peer has verified the time.
  void correct_provisional(Beat peer, Micros tolerance, bool conclusive) {
    timestamps_.correct_provisional(std::move(peer), tolerance, conclusive);
  }
  void close_provisional() { timestamps_.close_provisional(); }
  // The HLC without the provisional writes.
  Stamp trusted_stamp() const {
    return provisional_.any() ? provisional_.floor() : causal_.clock().last();
  }

  const ClockReading& time() const { return causal_.time(); }
  Micros wall() const { return time().now; }
  // Every write that any member accepted before this time, by its own clock, is here.
  Micros complete_until() const {
    return keeps_back() || is_converting() ? 0 : stability_.complete_until();
  }
  bool everywhere(const Dot& dot) const { return stability_.stable().covers(dot); }
  // Whether a cell would have been garbage-collected, but for the dots of salvaged counter slots.
  // No version vector may ever cover those (ap/replica/rebuild.h).
  bool is_behind_horizon(ByteView key, const Cell& cell) const;
  // See Engine.
  void note_changes(bool on) { cells_.track_changes(on); }
  std::set<std::string> take_changed() { return cells_.take_changed(); }
  ClusterVersion cluster_version() const { return options_.cluster_version(); }
  // Counts the changes to the rows of ap/engine/auth.h.
  std::uint64_t changes_of_users() const { return cells_.user_changes(); }
  KeyEvents& key_events() { return cells_.key_events(); }

 private:
  // Whether this replica has yet to publish writes that its peers must not collect tombstones for.
  bool withholds_writes() const { return keeps_back() || owes_writes(); }
  bool wants_keys() const;
  void use_keys();
  void add_peer(MemberId peer);
  void remove_peer(MemberId peer);
  void check_actor(const VersionVector& seen, const Actor& known_as = {});
  bool expects_earlier_writes(const Actor& current) const;
  void count_received(const Body& message);
  Journal::Summary summary() const;

  ReplicaOptions options_;
  Table& table_;
  Rng rng_{options_.seed};
  std::uint64_t ticks_ = 0, slices_delivered_ = 0;

  // Each component uses only those above it.
  Journal journal_;
  PeerTable peers_;
  Zones zones_{options_, peers_};
  CausalState causal_{options_.node};
  CellStore cells_{table_, journal_};
  KeyStore keys_{table_, journal_, causal_, cells_};
  KeySeeder seeder_{keys_};
  DeltaBuffer buffer_;
  ProvisionalWrites provisional_;
  ExposedWrites exposed_{provisional_};
  Stability stability_{journal_, peers_, causal_, cells_};
  ConflictExchange conflicts_{options_, journal_, peers_, stability_, cells_.books().log()};
  Pusher pusher_{options_, journal_, exposed_, zones_};
  LocalWriter writer_{options_, journal_, peers_, causal_, cells_, provisional_, exposed_, pusher_};
  const std::unique_ptr<legacy::RowExpiry> row_expiry_ = legacy::make_row_expiry(
      {options_, table_, peers_, causal_, cells_, keys_, stability_, writer_});
  KeyEditor editor_{options_, journal_, causal_, cells_, keys_, writer_};
  const std::unique_ptr<legacy::Conversion> conversion_ =
      legacy::make_conversion(table_, causal_, cells_, keys_, writer_, editor_);
  KeySweeper sweeper_{causal_, keys_, stability_, writer_, editor_};
  StaleKeys stale_keys_{journal_, cells_, keys_, exposed_, stability_, editor_};
  KeyMerger merger_{journal_, causal_, cells_, keys_, stability_, writer_, editor_, stale_keys_};
  TimestampRepair timestamps_{journal_, peers_,  causal_, cells_, provisional_,
                              exposed_, writer_, keys_,   editor_};
  StaleWrites stale_{journal_, causal_, cells_, exposed_, stability_, writer_};
  Rebuild rebuild_{table_, journal_, peers_, causal_, cells_, stability_, writer_, keys_, editor_};
  RemoteApplier applier_{journal_, causal_, cells_, buffer_, stability_,
                         writer_,  stale_,  keys_,  merger_};
  SyncStage stage_{options_, table_, journal_, causal_, cells_, keys_.partial_merges(), applier_};
  SyncClient client_{options_, rng_,    journal_, peers_, causal_, cells_,
                     keys_,    writer_, applier_, stage_, zones_};
  SyncServer server_{options_, rng_,     journal_,   causal_, cells_,
                     keys_,    exposed_, stability_, writer_, stage_};
  std::vector<MemberId> excluded_;
};

}  // namespace capstan::ap
