#include "ap/replica/sync_server.h"

#include <algorithm>
#include <iterator>
#include <optional>
#include <set>
#include <utility>

#include "ap/replica/legacy_full_sync.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {
namespace {

constexpr Micros kRequesterPatience = 10 * kSecond;
constexpr int kCredit = 2;  // slices on the network or on their way to the requester's disk
constexpr std::size_t kFirstSymbols = 256, kFewSymbols = 16;
constexpr std::size_t kSymbolsAtOnce = std::size_t{32} * 1024;  // about 900 kB
constexpr std::size_t kKeysPerSymbolMin = 4;                    // below that, buckets go whole
constexpr std::size_t kBytesSavedPerKey = 64;                   // a lower bound

std::size_t vectors_bytes(const SyncSlice& slice) {
  std::string out;
  put_vector(out, slice.vector);
  put_ahead(out, slice.ahead);
  put_vector(out, slice.trimmed);
  return out.size();
}

}  // namespace

void SyncServer::cancel(MemberId peer) {
  sessions_.erase(peer);
  options_.cancel(peer, StreamKind::kSyncReplies);
}

void SyncServer::remove_peer(MemberId peer) {
  cancel(peer);
  finished_.erase(peer);
}

bool SyncServer::serves_full_sync() const {
  return std::ranges::any_of(sessions_, [](const auto& at) { return at.second.request.full; });
}

std::optional<VersionVector> SyncServer::held_by_requesters() const {
  std::optional<VersionVector> held;
  for (const auto& [peer, session] : sessions_) {
    if (!session.offered || mutants::index_trimmed_during_sync) continue;
    if (!held) held = session.request.vector;
    held->meet(session.request.vector);
  }
  return held;
}

void SyncServer::note_heartbeat(MemberId from, const VersionVector& vector) {
  const auto at = sessions_.find(from);
  if (at == sessions_.end() || mutants::abandoned_sync_holds_index) return;
  std::optional<VersionVector>& offered = at->second.offered;
  if (offered && vector.covers(*offered)) offered.reset();
}

bool SyncServer::receive(MemberId from, const SyncRequest& request) {
  using Why = SyncRefused::Why;
  options_.cancel(from, StreamKind::kSyncReplies);  // the requester has left its last session
  const bool has_other_layout =
      request.stores_keys != keys_.is_active() || (request.full && keys_.has_rows());
  if (has_other_layout || exposed_.held_back_from(from) ||
      (options_.cluster_version() < ClusterVersion::k4 && !mutants::horizon_sent_first &&
       must_pull_first(stability_, causal_.vector(), from, request.vector))) {
    journal_.send_sync(from, SyncRefused{request.session, Why::kUnknownSession});
    return false;
  }
  if (!request.full && !request.vector.covers(stability_.trimmed()) && !mutants::no_horizon) {
    journal_.send_sync(from, SyncRefused{request.session, Why::kNeedFull});
    return false;
  }
  Session& session = sessions_[from];
  // A requester that timed out gets the same listing. It has the keys added since, and nothing has
  // left the change index meanwhile.
  std::shared_ptr<KeyListing> listing = std::move(session.listing);
  session = Session();
  session.request = request;
  session.offered = causal_.vector();
  session.run = static_cast<std::uint32_t>(rng_.next());
  session.credit = kCredit;
  session.timer.progressed(time_at(ticks_));
  if (!request.full) {
    const bool begins = !stage_.is_publishing() && !keys_.has_unpublished_keys();
    serve(from, session);
    return begins;
  }
  if (!listing) listing = cells_.list_keys(KeyListing::Role::kServer);
  session.listing = std::move(listing);
  if (session.listing->advance(options_.list_keys_max)) compare_or_serve(from, session);
  return false;
}

void SyncServer::receive(MemberId from, const SyncMore& more) {
  const auto at = sessions_.find(from);
  if (at == sessions_.end() || at->second.request.session != more.session) {
    // An earlier SyncMore may have released the last slice, and a refusal would overtake it.
    if (finished_[from] == more.session) return;
    return journal_.send_sync(from, SyncRefused{more.session, SyncRefused::Why::kUnknownSession});
  }
  Session& session = at->second;
  session.credit = std::min(session.credit + 1, kCredit);
  session.timer.progressed(time_at(ticks_));
  if (session.comparison != Comparison::kRunning) serve(from, session);
}

void SyncServer::receive(MemberId from, Sketch sketch) {
  const auto at = sessions_.find(from);
  if (at == sessions_.end() || at->second.request.session != sketch.session) return;
  Session& session = at->second;
  if (session.comparison != Comparison::kRunning || session.ours.first != sketch.first ||
      session.ours.symbols.size() != sketch.symbols.size()) {
    return;
  }
  session.timer.progressed(time_at(ticks_));
  session.theirs = std::move(sketch.symbols);
  compare(from, session);
}

void SyncServer::tick() {
  ++ticks_;
  std::vector<MemberId> listed, comparing, waiting;
  for (auto& [peer, session] : sessions_) {
    if (session.waits_for_publication) waiting.push_back(peer);
    if (!session.listing || session.listing->complete()) continue;
    session.timer.progressed(time_at(ticks_));
    if (session.listing->advance(options_.list_keys_max)) {
      listed.push_back(peer);
    } else {
      send_keep_alive(peer, session);
    }
  }
  for (const MemberId peer : waiting) serve(peer, sessions_.at(peer));
  for (const MemberId peer : listed) compare_or_serve(peer, sessions_.at(peer));
  for (const auto& [peer, session] : sessions_) {
    if (session.comparison == Comparison::kRunning) comparing.push_back(peer);
  }
  for (const MemberId peer : comparing) compare(peer, sessions_.at(peer));
  for (auto at = sessions_.begin(); at != sessions_.end();) {
    const StreamState link =
        options_.sync_streams(at->first, StreamKind::kSyncReplies, StreamKind::kSyncRequests);
    const bool is_abandoned =
        at->second.timer.has_expired(time_at(ticks_), link, kRequesterPatience);
    at = is_abandoned ? sessions_.erase(at) : std::next(at);
  }
  cells_.sweep_snapshots();
}

void SyncServer::send_keep_alive(MemberId to, const Session& session) {
  if (time_at(ticks_) % (kSyncPatience / 3) == 0) {
    journal_.send_sync(to, SyncMore{session.request.session});
  }
}

void SyncServer::compare_or_serve(MemberId to, Session& session) {
  std::vector<Bucket> buckets;
  std::size_t keys = 0;
  for (std::size_t b = 0; b < kBuckets; ++b) {
    if (!needs_whole(session.request, static_cast<Bucket>(b))) continue;
    buckets.push_back(static_cast<Bucket>(b));
    keys += session.listing->keys(buckets.back()).size();
  }
  if (session.request.vector.empty() || keys * kBytesSavedPerKey < options_.slice_bytes) {
    return serve(to, session);
  }
  session.comparison = Comparison::kRunning;
  session.symbols_max = std::clamp(keys / kKeysPerSymbolMin, kFewSymbols, kSymbolsMax);
  session.listing->select(std::move(buckets));
  request_symbols(to, session);
}

void SyncServer::request_symbols(MemberId to, Session& session) {
  const std::size_t first = session.difference.size();
  const std::size_t more = std::clamp(first, kFirstSymbols, kSymbolsAtOnce);
  const std::size_t last = std::min(first + more, session.symbols_max);
  session.ours = {first, std::vector<Symbol>(last - first)};
  session.theirs.clear();
  journal_.send_sync(to,
                     SketchWanted{session.request.session, static_cast<std::uint32_t>(first),
                                  static_cast<std::uint32_t>(last), session.listing->selected()});
}

void SyncServer::compare(MemberId to, Session& session) {
  if (!session.listing->encode(session.ours, options_.list_keys_max))
    return send_keep_alive(to, session);
  if (session.theirs.empty()) return;
  subtract(session.ours.symbols, session.theirs);
  std::ranges::move(session.ours.symbols, std::back_inserter(session.difference));
  if (const auto found = decode(session.difference)) {
    for (const SketchItem& item : *found) session.listing->add_differing(item.key);
    session.comparison = Comparison::kDone;
  } else if (session.difference.size() < session.symbols_max) {
    return request_symbols(to, session);
  } else {
    session.comparison = Comparison::kNone;
  }
  session.difference = {};
  serve(to, session);
}

// Changes suffice for a bucket that has seen the collected tombstones, or whose live cells are
// equal. Digests do not cover the writes that marks hide, and later writes still depend on those.
bool SyncServer::needs_whole(const SyncRequest& request, Bucket bucket) const {
  const BucketContext theirs{request.vector, find_ahead(request.ahead, bucket)};
  const bool has_hidden =
      cells_.row_expiry().has_marks(bucket) || keys_.totals().with_garbage_in[bucket] > 0;
  const bool has_marks = has_hidden && !mutants::stable_marks_unsent;
  return request.full && (has_marks || request.digests[bucket] != cells_.digest(bucket)) &&
         !theirs.covers(stability_.trimmed());
}

void SyncServer::take_snapshot(Session& session) {
  session.vector = causal_.vector();
  session.ahead = causal_.ahead();
  session.trimmed = stability_.trimmed();
  session.forgotten = stability_.forgotten();
  if (session.request.full && options_.cluster_version() >= ClusterVersion::k4 &&
      !mutants::deleted_keys_unsent) {
    session.deleted =
        std::make_shared<DeletedKeys>(cells_.books().deletes().list(options_.deleted_keys_max));
  }
  for (std::size_t b = 0; b < kBuckets; ++b) {
    session.whole[b] = needs_whole(session.request, static_cast<Bucket>(b));
  }
  const auto lacks = [whole = session.whole, vector = session.request.vector,
                      ahead = session.request.ahead](Bucket at, const auto& writes) {
    return whole[at] || !BucketContext{vector, find_ahead(ahead, at)}.covers(writes);
  };
  const auto is_needed = [lacks](Bucket at, const Cell& cell) {
    bool needed = false;
    cell.each_dot([&](const Dot& dot) { needed = needed || lacks(at, dot); });
    return needed;
  };
  session.snapshot =
      cells_.snapshot(is_needed, keys_.is_active() ? lacks : CellSnapshot::KeyFilter());
}

// A session that waits sends no keep-alive, so its requester soon tries another peer.
void SyncServer::serve(MemberId to, Session& session) {
  if (!session.request.full && !session.offered && !mutants::sync_outlives_index &&
      !session.request.vector.covers(stability_.trimmed())) {
    journal_.send_sync(to, SyncRefused{session.request.session, SyncRefused::Why::kUnknownSession});
    sessions_.erase(to);
    return;
  }
  session.waits_for_publication =
      !session.snapshot && (keys_.has_unpublished_keys() ||
                            (stage_.is_publishing() && !mutants::serves_during_publication));
  if (session.waits_for_publication) return;
  writer_.close_batch();
  if (!session.snapshot) take_snapshot(session);
  bool last = false;
  for (; session.credit > 0 && !last; --session.credit) {
    SyncSlice slice = next_slice(
        session, options_.stream(to, StreamKind::kSyncReplies).message_bytes(options_.slice_bytes));
    last = slice.last;
    journal_.sync_bytes().ident += vectors_bytes(slice);
    for (const CellState& cell : slice.cells) {
      journal_.sync_bytes().payload += cell.key.size() + cell.value.size();
      if (!cell.state) continue;
      for (const auto& [element, one] : cell.state->cells) {
        journal_.sync_bytes().payload +=
            element.size() + (one.reg.value ? one.reg.value->size() : 0);
      }
    }
    slice.packed = shared_bytes(pack_slice(slice));
    slice.cells.clear();
    journal_.send_sync(to, std::move(slice), true);
  }
  if (!last) return;
  finished_[to] = session.request.session;
  sessions_.erase(to);
}

// A slice takes complete buckets while they fit, so that the receiver can store it on arrival. Only
// a bucket or a key that fills a slice by itself is split.
SyncSlice SyncServer::next_slice(Session& session, std::size_t slice_bytes) {
  CAPSTAN_ASSERT(session.next_bucket < kBuckets && !writer_.has_batch());
  SyncSlice slice;
  slice.session = session.request.session;
  slice.run = session.run;
  slice.number = session.next_number++;
  slice.full = session.request.full;
  slice.compared = session.comparison == Comparison::kDone;
  slice.first_bucket = session.next_bucket;
  // The horizon goes with the first coverage. A replica that has part of a full sync must not serve
  // others as if it had all those tombstones.
  if (slice.number == 0) {
    slice.vector = session.vector;
    slice.trimmed = session.trimmed;
  }
  std::size_t bytes = 0;
  while (session.next_bucket < kBuckets && bytes < slice_bytes) {
    const auto bucket = static_cast<Bucket>(session.next_bucket);
    const bool begun = std::exchange(session.in_bucket, true);
    const std::size_t cells_before = slice.cells.size();
    if (!begun) gather(session, bucket);
    while (!session.keys.empty() && bytes < slice_bytes) {
      std::optional<CellState> item = read_item(session, slice_bytes - bytes);
      if (!item) continue;
      if (bytes > 0 && item->state && item->state->is_first_part()) {
        session.source.restart();
        break;
      }
      const std::size_t size = bytes_of(slice.cells.emplace_back(*std::move(item)));
      bytes += size;
      SlicedTask::count_work(1 + size / 1024);
    }
    const bool more = !session.keys.empty();
    if (more && !begun && cells_before > 0) {  // the next slice gathers the bucket again
      slice.cells.resize(cells_before);
      session.keys.clear();
      session.source.restart();
      session.in_bucket = false;
      break;
    }
    if (const auto* ahead = find_ahead(session.ahead, bucket)) {
      slice.ahead.emplace_back(bucket, *ahead);
    }
    if (more) break;
    if (session.whole[bucket]) {
      slice.whole_buckets.push_back(bucket);
      if (slice.compared) session.listing->append_differing(bucket, slice.differing);
    }
    session.in_bucket = false;
    session.snapshot->release_below(++session.next_bucket);
  }
  slice.unfinished = session.in_bucket;
  slice.end_bucket = session.next_bucket;
  slice.last = session.next_bucket == kBuckets;
  if (slice.last) {
    slice.forgotten = session.forgotten;
    slice.deleted = session.deleted;
  }
  return slice;
}

// Reads the first of session.keys, and removes it unless it continues.
std::optional<CellState> SyncServer::read_item(Session& session, std::size_t bytes) {
  std::string& key = session.keys.front();
  std::optional<CellState> item;
  if (keys_.holds(key)) {
    item = session.source.read(*session.snapshot, session.request, key,
                               session.whole[session.next_bucket], bytes);
  } else if (std::optional<Cell> cell = session.snapshot->load(key)) {
    item = {std::move(key),           std::move(cell->value), cell->deletes,
            cell->tag.stamp,          cell->tag.dot,          std::move(cell->counter),
            std::move(cell->siblings)};
  }
  if (!item || !item->state || !item->state->continues()) session.keys.pop_front();
  return item;
}

// Fills session.keys with the keys of `bucket` that the requester may lack.
void SyncServer::gather(Session& session, Bucket bucket) {
  const BucketContext theirs{session.request.vector, find_ahead(session.request.ahead, bucket)};
  std::vector<std::string> keys;
  // No vector covers a restored slot (ap/replica/rebuild.h). A requester can lack one only if it
  // lacks another dot of the cell, which may have left the index.
  const VersionVector own = causal_.context(bucket).vector();
  const bool is_behind = !theirs.covers(stability_.trimmed()) && !mutants::restored_reset_unsent;
  cells_.index().missing(bucket, theirs.vector(), keys, is_behind ? nullptr : &own);
  session.snapshot->append_copied(bucket, keys);
  if (session.whole[bucket]) {
    const bool compared = session.comparison == Comparison::kDone;
    for (const std::string& key : session.listing->keys(bucket)) {
      if (!compared || session.listing->differs(key)) keys.push_back(key);
    }
  }
  std::set<ByteView> sent;  // the index has a cell once for each of its dots
  for (const std::string& key : keys) {
    if (sent.insert(key).second) session.keys.push_back(key);
  }
}

}  // namespace capstan::ap
