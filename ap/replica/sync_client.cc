#include "ap/replica/sync_client.h"

#include <algorithm>
#include <utility>

#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kPushLagTicks = 10;  // lag that pushes may still repair
constexpr std::uint64_t kRelayLagTicks = 2;  // lag of writes whose origin is unreachable
constexpr std::uint64_t kAheadTicks = 50;    // for buckets that stay ahead at a peer
// The links of a heal open one after the other, and the gateway must learn of them first.
constexpr std::uint64_t kRemoteLagTicks = 50;
constexpr Micros kImportPatience = 5 * kSecond;

}  // namespace

void SyncClient::remove_peer(MemberId peer) {
  cancel(peer);
  lags_.erase(peer);
}

void SyncClient::reconnected(MemberId peer) {
  lags_.at(peer).reconnected = true;
  lags_.at(peer).missing.reset();
}

void SyncClient::cancel(MemberId peer) {
  if (!session_ || session_->peer != peer) return;
  session_.reset();
  if (peer) options_.cancel(peer, StreamKind::kSyncRequests);
}

bool SyncClient::can_fetch_from(MemberId peer) const {
  return !paused_ && peers_.at(peer).reachable && !lags_.at(peer).timed_out;
}

void SyncClient::claim_changed(MemberId peer) {
  Lag& lag = lags_.at(peer);
  lag.covered = false;
  lag.heard_at = ticks_;
  update_lag(peer, lag);
  consider_start();
}

bool SyncClient::is_served() const {
  return session_ && (!session_->peer || !lags_.at(session_->peer).timed_out);
}

void SyncClient::tick() {
  ++ticks_;
  if (!session_ && stage_.is_receiving() && !stage_.is_useful(peers_)) stage_.discard();
  if (!session_) stage_.drop_open_parts();
  for (auto& [peer, lag] : lags_) update_lag(peer, lag);
  if (session_ && !session_->requested) send_request();
  if (session_ && !session_->sketch.symbols.empty()) send_sketch();
}

void SyncClient::request_if_due() {
  if (session_ && session_->owed > 0) request_more();
  consider_start();
}

void SyncClient::update_lag(MemberId peer, Lag& lag) {
  const PeerTable::Peer& theirs = peers_.at(peer);
  const VersionVector& ours = causal_.vector();
  if (lag.missing && ours.covers(*lag.missing)) lag.missing.reset();
  if (!lag.covered) lag.covered = ours.covers(theirs.claim.vector);
  if (lag.covered) {
    lag.reconnected = lag.timed_out = false;
  } else if (!lag.missing) {
    lag.missing = theirs.claim.vector;
    lag.missing_since = ticks_;
  } else if (lag.missing_since < ticks_ && is_arriving(*lag.missing, lag.missing_since)) {
    lag.missing_since = ticks_;
  }
  // An interrupted sync of release 0.2.0 leaves buckets ahead. If its server then loses its disk,
  // no vector will ever cover them, and the other replicas must still get them.
  const bool only_buckets_differ = theirs.ahead_hash != 0 && theirs.claim.vector == ours &&
                                   theirs.ahead_hash != causal_.ahead_hash();
  if (!only_buckets_differ) {
    lag.ahead_since = 0;
  } else if (lag.ahead_since == 0) {
    lag.ahead_since = ticks_;
  }
}

// Whether `theirs` has a missing write whose actor cannot push to this replica.
bool SyncClient::lacks_relayed(const VersionVector& theirs) const {
  return std::ranges::any_of(theirs.entries(), [&](const VersionVector::Entry& entry) {
    return !causal_.vector().covers({entry.first, entry.second}) &&
           std::ranges::none_of(peers_.all(), [&](const auto& at) {
             return at.second.reachable && at.second.actor == entry.first;
           });
  });
}

// Whether pushes that are under way will bring the missing ones of `writes`. Some of those may
// already wait in the buffer for the others.
bool SyncClient::is_arriving(const VersionVector& writes, std::uint64_t missing_since) const {
  bool is_any_arriving = false;
  for (const auto& [actor, needed] : writes.entries()) {
    const Sequence held = causal_.vector().of(actor);
    if (held >= needed) continue;
    const DeltaBuffer::Reach buffered = applier_.buffer().reach(actor, held);
    if (buffered.last >= needed) continue;
    const std::optional<MemberId> origin = peers_.member_of(actor);
    if (!origin || buffered.ends_at_gap) return false;
    if (!options_.stream(*origin, StreamKind::kPushes).arriving &&
        !is_stalled(*origin, {actor, needed}, missing_since)) {
      return false;
    }
    is_any_arriving = true;
  }
  return is_any_arriving && !mutants::arriving_pushes_pulled;
}

// Retransmissions delay all that a connection carries, including the announcement of its pushes.
// The wait ends with the next heartbeat, or when the origin becomes unreachable.
bool SyncClient::is_stalled(MemberId origin, const Dot& needed, std::uint64_t missing_since) const {
  const PeerTable::Peer& peer = peers_.at(origin);
  return peer.reachable && !zones_.is_remote(origin) && !peer.claim.vector.covers(needed) &&
         lags_.at(origin).heard_at < missing_since && !mutants::stalled_pushes_pulled;
}

SyncClient::Import SyncClient::import(SyncSlice slice) {
  const bool begins = slice.number == 0 && slice.first_bucket == 0;
  if (!begins && !expects({}, slice)) return Import::kInterrupted;
  if (begins && ((session_ && session_->peer) || stage_.is_complete())) return Import::kBusy;
  if (!begins) timer_.progressed(time_at(ticks_));
  if (paused_ || cells_.table().bytes() > options_.table_bytes_max) return Import::kBusy;
  if (begins) {
    stage_.drop_open_parts();
    session_ = Session();
    session_->id = slice.session;
    session_->requested = true;
  }
  receive(std::move(slice));
  return Import::kTaken;
}

bool SyncClient::has_timed_out() {
  const Micros now = time_at(ticks_);
  if (!session_->peer) {
    return timer_.has_expired(now, {}, kImportPatience) && !mutants::import_never_ends;
  }
  return timer_.has_expired(
      now,
      options_.sync_streams(session_->peer, StreamKind::kSyncRequests, StreamKind::kSyncReplies),
      kSyncPatience);
}

void SyncClient::consider_start() {
  if (session_ && !has_timed_out()) return;
  if (session_ && !session_->peer) {
    session_.reset();
    stage_.discard();
  }
  if (session_) {
    // The next session keeps the coverage. The backoff prevents endless restarts on a slow disk.
    timer_.back_off();
    lags_.at(session_->peer).timed_out = true;
    // A peer with a hung disk sends heartbeats but no data, so the next peer gets a turn. A peer in
    // another zone gets it only after the usual wait.
    const auto& all = peers_.all();
    auto next = all.find(session_->peer);
    session_.reset();
    for (std::size_t i = 1; i < all.size() && !paused_; ++i) {
      if (++next == all.end()) next = all.begin();
      const auto& [id, peer] = *next;
      if (may_ask(id) && causal_.vector().lacks(peer.claim.vector) > 0) return start(id, false);
    }
  }
  if (ticks_ < next_start_tick_ || paused_ || stage_.is_complete()) return;
  if (const MemberId peer = choose_peer()) start(peer, false);
}

bool SyncClient::may_ask(MemberId peer) const {
  const auto lag = lags_.find(peer);
  if (lag == lags_.end() || !peers_.at(peer).reachable) return false;
  if (!zones_.is_remote(peer)) return true;
  return lag->second.missing && zones_.may_pull_from(peer) &&
         ticks_ - lag->second.missing_since >= ticks_to_wait(peer, lag->second);
}

std::uint64_t SyncClient::ticks_to_wait(MemberId peer, const Lag& lag) const {
  if (zones_.is_remote(peer)) return kRemoteLagTicks * (zones_.has_senior() ? 2 : 1);
  if (lag.reconnected) return 0;
  return lacks_relayed(peers_.at(peer).claim.vector) ? kRelayLagTicks : kPushLagTicks;
}

// Returns no member if no sync is due.
MemberId SyncClient::choose_peer() {
  const auto is_expected = [this](const VersionVector& needed, std::uint64_t waited) {
    return is_arriving(needed, ticks_ - std::min(waited, ticks_));
  };
  for (const MemberId id : applier_.buffer().overdue_senders(is_expected)) {
    if (may_ask(id) && !zones_.is_remote(id)) return id;
  }
  MemberId best;
  std::pair<bool, std::uint64_t> most;  // whether it is near, and the writes that it would bring
  for (const auto& [id, lag] : lags_) {
    if (!lag.missing || !may_ask(id) || ticks_ - lag.missing_since < ticks_to_wait(id, lag))
      continue;
    if (is_arriving(*lag.missing, lag.missing_since)) continue;
    const std::pair gain{!zones_.is_remote(id), causal_.vector().lacks(peers_.at(id).claim.vector)};
    if (gain.second > 0 && gain > most) {
      most = gain;
      best = id;
    }
  }
  if (best) return best;
  for (auto& [id, lag] : lags_) {
    if (lag.ahead_since == 0 || ticks_ - lag.ahead_since < kAheadTicks) continue;
    if (!peers_.at(id).reachable) continue;
    lag.ahead_since = ticks_;  // delays the next attempt
    return id;
  }
  return {};
}

void SyncClient::start(MemberId peer, bool full) {
  writer_.close_batch();
  stage_.drop_open_parts();
  session_ = Session();
  session_->id = rng_.next();
  session_->peer = peer;
  if (full) {
    session_->progress.listing = cells_.list_keys(KeyListing::Role::kRequester);
  }
  send_request();
}

void SyncClient::send_request() {
  timer_.restart(time_at(ticks_));
  if (session_->full() && !session_->progress.listing->advance(options_.list_keys_max)) return;
  session_->requested = true;
  session_->staged = stage_.may_continue(peers_.at(session_->peer));
  SyncRequest request{session_->id,
                      causal_.vector(),
                      session_->staged ? stage_.ahead() : causal_.ahead(),
                      session_->full(),
                      {}};
  for (std::size_t b = 0; request.full && b < kBuckets; ++b) {
    request.digests.push_back(cells_.digest(b));
    // The server may have garbage-collected a write that is only hidden here.
    const bool has_hidden =
        cells_.row_expiry().has_marks(b) || keys_.totals().with_garbage_in[b] > 0;
    if (has_hidden && !mutants::hidden_rows_uncompared) ++request.digests.back().low;
  }
  applier_.keys().ask_for_keys(request);
  Body body = std::move(request);
  journal_.sync_bytes().ident += pack(body).size() + kEnvelopeBytes;
  journal_.send_sync(session_->peer, std::move(body));
}

bool SyncClient::is_session(MemberId peer, std::uint64_t id) const {
  return session_ && session_->peer == peer && session_->id == id;
}

bool SyncClient::expects(MemberId from, const SyncSlice& slice) const {
  return is_session(from, slice.session) && session_->next_number == slice.number &&
         session_->next_bucket == slice.first_bucket && session_->full() == slice.full &&
         (slice.number == 0 || session_->run == slice.run);
}

void SyncClient::receive(SyncSlice slice) {
  CAPSTAN_ASSERT(session_ && session_->next_number == slice.number);
  Session& session = *session_;
  SyncProgress& progress = session.progress;
  if (!slice.packed) slice.packed = shared_bytes(pack_slice(slice));
  timer_.progressed(time_at(ticks_));
  if (session.peer) lags_.at(session.peer).timed_out = false;
  if (!slice.vector.empty()) progress.vector = slice.vector;
  if (session.next_number++ == 0) progress.first_vector = progress.vector;
  session.run = slice.run;
  session.next_bucket = slice.end_bucket;
  const bool unfinished = slice.unfinished, last = slice.last;
  slice.vector = progress.vector;
  for (const auto& [bucket, vector] : slice.ahead) progress.ahead[bucket] = vector;
  stage_.take_key_parts(slice);
  session.parts.push_back(std::move(slice));
  if (session.staged && !stage_.can_continue(progress.first_vector, session.parts.back().trimmed)) {
    stage_.discard();
    return start(session.peer, session.full());
  }
  if (!unfinished && !accept(std::exchange(session.parts, {}))) {
    CAPSTAN_ASSERT(session.peer);  // an import has whole keys
    return start(session.peer, session.full());
  }
  if (mutants::early_cover) {
    for (const auto& [actor, upto] : progress.first_vector.entries()) causal_.add(Dot{actor, upto});
  }
  if (last) return finish();
  if (!session.peer) return;
  ++session.owed;
  request_more();
}

bool SyncClient::accept(std::vector<SyncSlice> parts) {
  const bool is_staged = ((!parts.back().last || session_->staged) && !mutants::slices_unstaged) ||
                         stage_.has_open_parts();
  if (!applier_.keys().accepts(parts, is_staged)) return false;
  if (!is_staged) {
    session_->progress.deleted = deleted_keys_of(parts.back());
    applier_.receive(parts, session_->progress);
    return true;
  }
  if (!std::exchange(session_->staged, true)) stage_.discard();
  const Actor server = session_->peer ? peers_.at(session_->peer).actor : Actor();
  stage_.add(std::move(parts), session_->progress, server);
  return true;
}

// Data that arrives faster than checkpoints can write it waits at the peer, not in memory.
void SyncClient::request_more() {
  timer_.restart(time_at(ticks_));
  if (cells_.table().bytes() > options_.table_bytes_max) return;
  for (; session_->owed > 0; --session_->owed) {
    journal_.send_sync(session_->peer, SyncMore{session_->id});
  }
}

void SyncClient::finish() {
  const MemberId peer = session_->peer;
  if (!peer) return session_.reset();
  applier_.keys().sync_finished();
  peers_.correct_vector(peer, session_->progress.vector);
  session_.reset();
  lags_.at(peer).missing.reset();
  claim_changed(peer);
}

void SyncClient::receive(MemberId from, const SketchWanted& wanted) {
  if (!is_session(from, wanted.session) || !session_->requested || !session_->full() ||
      session_->next_number > 0) {
    return;
  }
  session_->progress.listing->select(wanted.buckets);
  session_->sketch = {wanted.first, std::vector<Symbol>(wanted.last - wanted.first)};
  send_sketch();
}

void SyncClient::send_sketch() {
  timer_.restart(time_at(ticks_));
  if (!session_->progress.listing->encode(session_->sketch, options_.list_keys_max)) return;
  SymbolRange done = std::exchange(session_->sketch, {});
  journal_.send_sync(session_->peer, Sketch{session_->id, static_cast<std::uint32_t>(done.first),
                                            std::move(done.symbols)});
}

void SyncClient::receive(MemberId from, const SyncRefused& refused) {
  if (!is_session(from, refused.session)) return;
  // A full sync compares keys, so it waits for the conversion of the rows.
  if (refused.why == SyncRefused::Why::kNeedFull && !session_->full() && !keys_.has_rows()) {
    return start(from, true);
  }
  session_.reset();
  next_start_tick_ = ticks_ + kPushLagTicks;
}

bool SyncClient::keep_alive(MemberId from, const SyncMore& more) {
  if (!is_session(from, more.session)) return false;
  timer_.restart(time_at(ticks_));
  return true;
}

}  // namespace capstan::ap
