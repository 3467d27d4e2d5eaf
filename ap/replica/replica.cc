#include "ap/replica/replica.h"

#include <algorithm>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/replica/log_record.h"
#include "ap/replica/saved_state.h"
#include "ap/replica/wal_replay.h"
#include "ap/wire/group.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"

namespace capstan::ap {
namespace {

// A joiner can restart before it has the member list, and a removed member has dropped that list.
// Without peers, every write looks stable.
bool lacks_member_list(const PeerTable& peers, MemberId self) {
  if (!peers.all().empty() || peers.group().empty() || mutants::lone_joiner_collects) return false;
  Reader in(peers.group());
  const Group group = read_group(in);
  const GroupMember* own = group.find(self);
  return own != nullptr &&
         (own->standing == Standing::kJoining ||
          (own->standing == Standing::kRemoved && !key_mutants::removed_member_collects));
}

}  // namespace

Replica::Replica(ReplicaOptions options, Table& table)
    : options_(std::move(options)), table_(table) {
  for (const MemberId peer : options_.peers) add_peer(peer);
  if (stores_keys()) books().log().tell_elements_apart();
}

bool Replica::wants_keys() const {
  return options_.stores_keys && !stores_keys() && cluster_version() >= ClusterVersion::k5 &&
         !stage_.is_complete();
}

void Replica::use_keys() {
  for (const auto& [id, peer] : peers_.all()) {
    client_.cancel(id);
    server_.cancel(id);
  }
  client_.cancel({});  // an import
  if (!journal_.replaying()) stage_.drop();
  buffer_.drop_if([](MemberId, const Actor&) { return true; });
  conversion_->begin();
}

// The rules for rows decide the suspended TTLs and correct the provisional writes first.
bool Replica::convert(bool may_write) {
  if (wants_keys() && may_write && !provisional_.is_open()) {
    writer_.close_batch();
    journal_.log_mark(mark_of(RecordKind::kStoresKeys, actor()));
    use_keys();
    if (keys_.has_rows()) {
      journal_.report({false, "conversion_started", "converting the AP data to cluster version 5"});
    }
  }
  if (!is_converting()) return false;
  const bool had_rows = keys_.has_rows();
  const bool has_more = conversion_->step(may_write && !is_publishing());
  if (had_rows && !keys_.has_rows()) {
    journal_.report({false, "conversion_complete", "the AP data is converted"});
  }
  if (has_more) return true;
  // Heartbeats describe the state at the last record.
  journal_.log_mark(mark_of(RecordKind::kStoresKeys, actor(), kConversionEnds));
  return false;
}

void Replica::tick() {
  constexpr std::uint64_t kCollectTicks = 5, kListRetiredTicks = 20;
  constexpr std::uint64_t kTombstoneBacklog = 2048;  // more than one collection removes
  ++ticks_;
  writer_.close_batch();
  buffer_.tick();
  client_.tick();
  server_.tick();
  client_.request_if_due();
  stale_.write_deletes();  // those that WAL replay has queued
  if (!has_partial_merge()) rebuild_.tick();
  if (cluster_version() >= ClusterVersion::k4 && !client_.paused()) conflicts_.tick();
  const bool collects = ticks_ % kCollectTicks == 0 || cells_.tombstones() > kTombstoneBacklog;
  if (collects && !server_.serves_full_sync() && !lacks_member_list(peers_, options_.member)) {
    stability_.collect(withholds_writes() || !excluded_.empty(), server_.held_by_requesters());
  }
  if (stores_keys() && !keys_.has_rows()) cells_.spill_index(options_.index_bytes_max);
  if (ticks_ % kListRetiredTicks == 0) stability_.list_retired();
}

// The keys of a complete sync can be half merged, or ahead of their vectors.
bool Replica::collect_keys(bool may_write, bool is_first) {
  if (keys_.totals().with_garbage == 0 || stage_.is_complete()) return false;
  const bool must_stay = server_.serves_full_sync() || lacks_member_list(peers_, options_.member) ||
                         withholds_writes() || !excluded_.empty();
  return sweeper_.collect({must_stay ? VersionVector() : stability_.collectable(),
                           !stage_.is_receiving(), may_write, is_first});
}

// Rows have no reservations, so an interrupted sync counts for them too.
bool Replica::is_catching_up() const {
  const bool may_continue =
      client_.is_served() || !stores_keys() || key_mutants::interrupted_sync_delays_expiry;
  return stage_.is_complete() || (stage_.is_receiving() && may_continue);
}

// ---- Durability ---------------------------------------------------------------------------------

void Replica::recover(const Recovered& recovered) {
  const auto stored = table_.get(Space::kMeta, kStateName);
  const SavedState state = stored ? decode_state(*stored) : SavedState();
  causal_.restore(state);
  causal_.retired().load(table_);
  cells_.restore(state);
  conversion_->load();
  keys_.restore(state);
  exposed_.restore(state);
  stability_.raise_horizon(state.trimmed, state.forgotten);
  peers_.set_group(table_.get(Space::kMeta, kGroupName).value_or(""));
  provisional_.load(table_, vector());
  rebuild_.load();

  const bool stored_keys = stores_keys();
  WalReplay replay(table_, peers_, causal_, provisional_, exposed_, rebuild_, applier_,
                   books().log(), keys_, [this] { use_keys(); },
                   [this] { return timestamps_.provisional_stamp(); });
  journal_.set_replaying(true);
  const bool gap = replay.run(recovered);
  journal_.set_replaying(false);
  stage_.load();
  if (stores_keys() != stored_keys) stage_.drop();
  causal_.choose_actor(options_.incarnation, rng_);
  pusher_.restart(causal_.head());
  if (gap) replay.record_gap(recovered, journal_);
  if (wants_keys() && causal_.joined_vector().empty()) {
    journal_.log_mark(mark_of(RecordKind::kStoresKeys, actor()));
    use_keys();
  }
  journal_.recovered(summary());
}

void Replica::recover_offline(const Recovered& recovered) {
  recover(recovered);
  journal_.set_replaying(true);
  stage_.finish_partial_merges();
  journal_.set_replaying(false);
}

void Replica::save() {
  seeder_.flush();
  writer_.close_batch();
  SavedState state;
  causal_.save(state);
  cells_.save(state);
  exposed_.save(state);
  state.trimmed = stability_.trimmed();
  state.forgotten = stability_.forgotten();
  table_.put(Space::kMeta, kStateName, encode_state(state));
  if (!group().empty()) table_.put(Space::kMeta, kGroupName, group());
  causal_.retired().save(table_);
  provisional_.save(table_, vector());
  books().save();
  keys_.save();
}

// Every member has the snapshot, so its dot counts as trimmed.
void Replica::begun(const Actor& origin) {
  seeder_.flush();
  causal_.add(Dot{origin, {1}});
  stability_.raise_horizon({{origin, {1}}}, {});
}

Journal::Summary Replica::summary() const {
  return {vector(),
          digest(),
          ahead_hash(),
          stability_.forgotten(),
          wall(),
          group_hash(),
          withholds_writes(),
          causal_.retired().name(),
          books().log().summary()};
}

Ready Replica::take_ready(bool pushes) {
  writer_.close_batch();
  if (pushes) pusher_.push(causal_.head());
  if (journal_.has_records()) journal_.seal(summary());
  Ready ready = journal_.take();
  // Events follow their records, and a part of a key has none.
  if (!ready.records.empty() || !has_partial_merge()) ready.told = key_events().take();
  return ready;
}

void Replica::note_episode(const std::string& encoded) {
  keep_episode(table_, encoded);
  journal_.log_mark(mark_episode(encoded));
}

void Replica::note_voter_state(const std::string& encoded) {
  table_.put(Space::kMeta, kVoterName, encoded);
  journal_.log_mark(mark_voter(encoded));
}

void Replica::mark_clean_stop() {
  writer_.close_batch();
  journal_.log_mark(mark_clean({actor(), causal_.head()}, options_.incarnation));
}

// ---- Peers --------------------------------------------------------------------------------------

void Replica::set_group(std::string group, const std::vector<MemberId>& peers) {
  if (group != peers_.group()) {
    writer_.close_batch();
    journal_.log_mark(mark_of_group(group));
    peers_.set_group(std::move(group));
  }
  for (const MemberId peer : peers) add_peer(peer);
  std::vector<MemberId> removed;
  for (const auto& [id, peer] : peers_.all()) {
    if (std::ranges::find(peers, id) == peers.end()) removed.push_back(id);
  }
  for (const MemberId peer : removed) remove_peer(peer);
}

void Replica::add_peer(MemberId peer) {
  if (!peers_.add(peer)) return;
  stability_.reset_peer(peer);
  pusher_.reset_peer(peer, false, causal_.head());
  client_.add_peer(peer);
}

// The peer's writes are no longer accepted directly. Others pass on those that they got in time.
void Replica::remove_peer(MemberId peer) {
  const Actor actor = peers_.at(peer).actor;
  buffer_.drop_if(
      [&](MemberId from, const Actor& origin) { return from == peer || origin == actor; });
  server_.remove_peer(peer);
  client_.remove_peer(peer);
  pusher_.remove_peer(peer);
  stability_.remove_peer(peer);
  conflicts_.reset_peer(peer);
  exposed_.remove_peer(peer);
  peers_.remove(peer);
}

void Replica::peer_heard(MemberId peer, bool direct) {
  if (!peers_.set_reachable(peer, direct)) return;
  if (direct) {
    writer_.close_batch();
    client_.reconnected(peer);
  } else {
    client_.cancel(peer);
    server_.cancel(peer);
  }
  pusher_.reset_peer(peer, direct, causal_.head());
}

VersionVector Replica::held_by(MemberId peer) const {
  return peers_.find(peer) == nullptr ? VersionVector() : peers_.at(peer).claim.vector;
}

std::optional<std::uint64_t> Replica::keys_lacked_by(MemberId peer) const {
  constexpr std::uint64_t kExactMax = 10'000;
  const VersionVector held = held_by(peer);
  if (!held.covers(trimmed())) return std::nullopt;
  const std::uint64_t missing = cells_.index().count_missing(held, kExactMax);
  // No vector covers a restored slot (ap/replica/rebuild.h).
  const std::uint64_t uncovered = cells_.index().count_missing(joined(held, vector()), kExactMax);
  return missing - std::min(missing, uncovered);
}

ReplicaProgress Replica::progress() const {
  VersionVector announced = vector();
  bool is_relayed = false;
  for (const auto& [id, peer] : peers_.all()) {
    if (!peer.reachable) continue;
    announced.join(peer.claim.vector);
    is_relayed = is_relayed || (!vector().covers(peer.claim.vector) && !zones_.may_pull_from(id));
  }
  const VersionVector none;
  return {none.lacks(vector()) + stage_.staged_writes(), none.lacks(announced), is_relayed};
}

bool Replica::is_sending() const {
  return std::ranges::any_of(peers_.all(), [this](const auto& at) {
    return options_.stream(at.first, StreamKind::kPushes).queued_bytes > 0 ||
           options_.stream(at.first, StreamKind::kSyncReplies).queued_bytes > 0;
  });
}

int Replica::holders(const Dot& dot) const {
  return peers_.holders(dot) + (durable_vector().covers(dot) ? 1 : 0);
}

bool Replica::handed_over() const {
  VersionVector own;
  for (const auto& [actor, sequence] : vector().entries()) {
    if (actor.node == options_.node) own.raise(actor, sequence);
  }
  return peers_.reachable_cover(own);
}

bool Replica::took_over(MemberId peer) const {
  const Claim* claim = stability_.settled(peer);
  if (claim == nullptr || claim->keeps_back) return false;
  if (!conflicts_.has_log_of(peer) && !mutants::conflicts_left_behind) return false;
  return row_expiry_->has_seen_marks(*claim);
}

// ---- Heartbeats ---------------------------------------------------------------------------------

// Whether a staged sync brings writes of the node's earlier actors that heartbeats do not show yet.
bool Replica::expects_earlier_writes(const Actor& current) const {
  return std::ranges::any_of(stage_.promised().entries(), [&](const VersionVector::Entry& entry) {
    return entry.first.node == current.node && entry.first != current &&
           !durable_vector().covers({entry.first, entry.second});
  });
}

Beat Replica::beat(MemberId to) const {
  const Journal::Summary& durable = journal_.durable();
  const bool all_durable = journal_.all_persisted() && !writer_.has_batch();
  Beat out;
  out.actor = actor();
  out.vector = durable.vector;
  out.ahead_hash = durable.ahead_hash;
  out.digest = durable.digest;
  out.clock = trusted_stamp();
  out.time = all_durable ? wall() : durable.time;
  out.keeps_back = all_durable ? withholds_writes() : durable.keeps_back;
  // An exclusion must not delay this member's removal: once it has left the Raft log, it never
  // learns that the exclusion has ended.
  const bool has_flag = cluster_version() >= ClusterVersion::k5 && !mutants::exclusion_holds_leaver;
  (has_flag ? out.excludes_you : out.keeps_back) |=
      std::ranges::count(excluded_, to) > 0 && !mutants::excluded_member_collects;
  out.forgotten = durable.forgotten;
  out.exposed = exposed_.sound_actor() != actor();
  out.group = durable.group;
  out.past_lives = durable.past_lives;
  if (cluster_version() >= ClusterVersion::k4) {
    out.conflicts = all_durable ? books().log().summary() : durable.conflicts;
  }
  if (zones_.is_active()) {
    out.zone = options_.zone;
    for (const auto& [id, peer] : peers_.all()) {
      const bool concerns_receiver = id == to || !zones_.is_remote(to);
      if (concerns_receiver && zones_.is_remote(id) && client_.can_fetch_from(id)) {
        out.sources.push_back(id);
      }
    }
  }
  if (const PeerTable::Peer* peer = peers_.find(to)) {
    // The peer concludes from `you` that no more writes of its earlier actors will appear here.
    const bool durably_known = all_durable || journal_.is_persisted(peer->actor_since);
    if (durably_known && !expects_earlier_writes(peer->actor)) out.you = peer->actor;
    // A higher incarnation makes the peer take a new actor in check_actor().
    if (const auto old = peers_.displaced_actor(to); old && !mutants::displaced_actor_kept) {
      out.you = {old->node, old->incarnation + 1};
    }
    if (peer->past_lives == out.past_lives) causal_.abbreviate(out);
  }
  return out;
}

bool Replica::receive(MemberId from, const Beat& beat) {
  const PeerTable::Peer* peer = peers_.find(from);
  // First, because a restored node may be unable to use the rest: it may not know the list of
  // retired actors, or may take a restored sender for a retired actor.
  if (peer != nullptr) check_actor(beat.vector, beat.you);
  if (beat.names_more) {
    Beat expanded = beat;
    return !causal_.expand(expanded) || receive(from, expanded);
  }
  if (peer == nullptr) return false;
  const bool restarted = peer->actor != beat.actor;
  const bool has_new_disk = peer->actor.node && peer->actor.node != beat.actor.node;
  if (!peers_.accept_actor(from, beat.actor, journal_.next_number())) return false;
  if (restarted) {
    if (has_new_disk) stability_.disk_left(from);
    stability_.reset_peer(from);
    conflicts_.reset_peer(from);
    client_.cancel(from);
    buffer_.drop_if(
        [&](MemberId, const Actor& origin) { return peers_.is_earlier_actor(from, origin); });
  }
  // New local writes must be later than the tombstones that the peer may already have collected.
  causal_.clock().observe(beat.clock);
  timestamps_.check_exposed(from, beat);
  if (!restarted && peers_.is_overtaken(from, beat)) return false;
  peers_.record(from, beat);
  pusher_.acknowledge(from, beat.vector.of(actor()));
  stability_.add_claim(from, peer->claim);
  server_.note_heartbeat(from, beat.vector);
  // Two replicas can owe different answers.
  if (beat.vector == vector() && beat.ahead_hash == ahead_hash() && !owes_writes() &&
      !wants_keys() && peers_.note_digest(from, beat.digest != digest())) {
    journal_.report({true, "divergence",
                     "equal version vectors with different contents: a replica is corrupted"});
  }
  client_.claim_changed(from);
  return restarted;
}

// Takes a new actor if a peer's knowledge shows that the data directory is outdated.
void Replica::check_actor(const VersionVector& seen, const Actor& known_as) {
  if (provisional_.is_open()) return;
  if (const Incarnation highest = causal_.outdated_by(seen, known_as)) {
    writer_.close_batch();
    causal_.move_above(highest, rng_);
    pusher_.restart({});
    exposed_.actor_changed();
    journal_.report({true, "actor_usurped",
                     "peers know a later start of this node, so its data directory is outdated or "
                     "another process has used its name. Continuing with a new incarnation"});
  }
  if (cluster_version() >= ClusterVersion::k4) row_expiry_->repeat_renewals(seen);
}

// ---- Deltas and anti-entropy --------------------------------------------------------------------

void Replica::receive(MemberId from, Delta delta) {
  if (delta.origin == actor()) return check_actor({{delta.origin, delta.last}});
  // It is repeated, or a sync was faster.
  if (causal_.covers(delta) || stage_.promised().covers({delta.origin, delta.last})) return;
  if (peers_.is_earlier_actor(from, delta.origin) || !causal_.expand(delta)) return;
  applier_.receive(from, std::move(delta));
}

// A retired actor is refused through relays too, or a key whose tombstone its successor has agreed
// to collect could return. The origin counts as the sender, because it certainly has the delta's
// dependencies.
void Replica::receive_relayed(MemberId from, Delta delta) {
  const std::optional<MemberId> origin = peers_.member_of(delta.origin);
  if (origin || mutants::late_relay) receive(origin.value_or(from), std::move(delta));
}

bool Replica::is_behind_horizon(ByteView key, const Cell& cell) const {
  const auto seen = causal_.context(bucket_of(key));
  bool is_behind = true;
  cell.each_dot([&](const Dot& dot) {
    is_behind = is_behind && (!seen.covers(dot) || (trimmed().covers(dot) && everywhere(dot)));
  });
  return is_behind;
}

void Replica::count_received(const Body& message) {
  journal_.sync_bytes().in += pack(message).size() + kEnvelopeBytes;
}

void Replica::receive(MemberId from, const SyncRequest& request) {
  if (peers_.find(from) == nullptr) return;
  check_actor(request.vector);
  count_received(request);
  if (server_.receive(from, request)) pusher_.skip(from, causal_.head());
}

void Replica::receive(MemberId from, const SyncMore& more) {
  count_received(more);
  if (client_.keep_alive(from, more) || peers_.find(from) == nullptr) return;
  ++slices_delivered_;
  server_.receive(from, more);
}

void Replica::receive(MemberId from, const SketchWanted& wanted) {
  count_received(wanted);
  client_.receive(from, wanted);
}

void Replica::receive(MemberId from, Sketch sketch) {
  count_received(sketch);
  server_.receive(from, std::move(sketch));
}

void Replica::receive(MemberId from, SyncSlice slice) {
  journal_.sync_bytes().in += (slice.packed ? slice.packed->size() : 0) + kEnvelopeBytes;
  if (!client_.expects(from, slice)) return;
  check_actor(slice.vector);
  client_.receive(std::move(slice));
}

SyncClient::Import Replica::import(SyncSlice slice) {
  check_actor(slice.vector);
  return client_.import(std::move(slice));
}

}  // namespace capstan::ap
