#include "ap/replica/sync_server.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kIdleSessionTicks = 1000;
constexpr int kCredit = 2;  // slices on the network or on their way to the requester's disk
constexpr std::size_t kCellOverheadBytes = 16;  // an estimate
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

void SyncServer::remove_peer(MemberId peer) {
  cancel(peer);
  finished_.erase(peer);
}

bool SyncServer::serves_full_sync() const {
  return std::ranges::any_of(sessions_, [](const auto& at) { return at.second.request.full; });
}

void SyncServer::receive(MemberId from, const SyncRequest& request) {
  using Why = SyncRefused::Why;
  if (exposed_.held_back_from(from)) {
    return journal_.send_sync(from, SyncRefused{request.session, Why::kUnknownSession});
  }
  if (!request.full && !request.vector.covers(stability_.trimmed()) && !mutants::no_horizon) {
    return journal_.send_sync(from, SyncRefused{request.session, Why::kNeedFull});
  }
  Session& session = sessions_[from];
  // A requester that timed out gets the same listing. It has the keys added since, and nothing has
  // left the change index meanwhile.
  std::shared_ptr<KeyListing> listing = std::move(session.listing);
  session = Session();
  session.request = request;
  session.run = static_cast<std::uint32_t>(rng_.next());
  session.credit = kCredit;
  session.active_tick = ticks_;
  if (!request.full) return serve(from, session);
  if (!listing) listing = cells_.list_keys(KeyListing::Role::kServer, options_.list_keys_max);
  session.listing = std::move(listing);
  if (session.listing->advance()) compare_or_serve(from, session);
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
  session.active_tick = ticks_;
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
  session.active_tick = ticks_;
  session.theirs = std::move(sketch.symbols);
  compare(from, session);
}

void SyncServer::tick() {
  ++ticks_;
  std::vector<MemberId> listed, comparing;
  for (auto& [peer, session] : sessions_) {
    if (!session.listing || session.listing->complete()) continue;
    session.active_tick = ticks_;
    if (session.listing->advance()) {
      listed.push_back(peer);
    } else {
      send_keep_alive(peer, session);
    }
  }
  for (const MemberId peer : listed) compare_or_serve(peer, sessions_.at(peer));
  for (const auto& [peer, session] : sessions_) {
    if (session.comparison == Comparison::kRunning) comparing.push_back(peer);
  }
  for (const MemberId peer : comparing) compare(peer, sessions_.at(peer));
  std::erase_if(sessions_,
                [&](const auto& at) { return ticks_ - at.second.active_tick > kIdleSessionTicks; });
}

void SyncServer::send_keep_alive(MemberId to, const Session& session) {
  if (ticks_ % (kSyncTimeoutTicks / 3) == 0) {
    journal_.send_sync(to, SyncMore{session.request.session});
  }
}

void SyncServer::compare_or_serve(MemberId to, Session& session) {
  std::vector<Bucket> buckets;
  std::size_t keys = 0;
  for (std::size_t b = 0; b < kBuckets; ++b) {
    if (session.request.digests[b] == cells_.digest(b)) continue;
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
  if (!session.listing->encode(session.ours)) return send_keep_alive(to, session);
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

void SyncServer::serve(MemberId to, Session& session) {
  writer_.close_batch();
  bool last = false;
  for (; session.credit > 0 && !last; --session.credit) {
    SyncSlice slice = next_slice(session);
    last = slice.last;
    journal_.sync_bytes().ident += vectors_bytes(slice);
    for (const CellState& cell : slice.cells) {
      journal_.sync_bytes().payload += cell.key.size() + cell.value.size();
    }
    slice.packed = shared_bytes(pack_slice(slice));
    slice.cells.clear();
    journal_.send_sync(to, std::move(slice), true);
  }
  if (!last) return;
  finished_[to] = session.request.session;
  sessions_.erase(to);
}

// A slice takes complete buckets while they fit, so that the receiver can apply it on arrival. Only
// a bucket that fills a slice by itself is split.
SyncSlice SyncServer::next_slice(Session& session) {
  CAPSTAN_ASSERT(session.next_bucket < kBuckets && !writer_.has_batch());
  SyncSlice slice;
  slice.session = session.request.session;
  slice.run = session.run;
  slice.number = session.next_number++;
  slice.full = session.request.full;
  slice.compared = session.comparison == Comparison::kDone;
  slice.first_bucket = session.next_bucket;
  if (session.sent_vector != causal_.vector())
    session.sent_vector = slice.vector = causal_.vector();
  // The horizon goes with the first coverage. A replica that has part of a full sync must not serve
  // others as if it had all those tombstones.
  if (session.sent_trimmed != stability_.trimmed()) {
    session.sent_trimmed = slice.trimmed = stability_.trimmed();
  }
  std::size_t bytes = 0;
  while (session.next_bucket < kBuckets && bytes < options_.slice_bytes) {
    const auto bucket = static_cast<Bucket>(session.next_bucket);
    const bool begun = session.in_bucket;
    const std::size_t cells_before = slice.cells.size();
    bool more = begun || gather(session, bucket);
    while (more && bytes < options_.slice_bytes) {
      while (!session.keys.empty() && bytes < options_.slice_bytes) {
        const std::string key = std::move(session.keys.front());
        session.keys.pop_front();
        const std::optional<Cell> cell = cells_.load(key);
        if (!cell) continue;  // collected since
        bytes += key.size() + cell->value.size() + kCellOverheadBytes + cell->counter.bytes();
        slice.cells.push_back({key, cell->value, cell->deletes, cell->tag.stamp, cell->tag.dot,
                               cell->counter, cell->siblings});
      }
      // Cells may have changed since the earlier parts of the bucket were sent.
      if (session.keys.empty()) more = gather(session, bucket);
    }
    if (more && !begun && cells_before > 0) {  // the next slice gathers the bucket again
      slice.cells.resize(cells_before);
      session.keys.clear();
      session.in_bucket = false;
      break;
    }
    if (const auto* ahead = causal_.context(bucket).ahead) slice.ahead.emplace_back(bucket, *ahead);
    if (more) break;
    if (session.whole) slice.whole_buckets.push_back(bucket);
    if (session.whole && slice.compared) session.listing->append_differing(bucket, slice.differing);
    session.in_bucket = false;
    ++session.next_bucket;
  }
  slice.unfinished = session.in_bucket;
  slice.end_bucket = session.next_bucket;
  slice.last = session.next_bucket == kBuckets;
  if (slice.last) slice.forgotten = stability_.forgotten();
  return slice;
}

// Fills session.keys with the keys of `bucket` that remain to be sent. Returns false if none do.
bool SyncServer::gather(Session& session, Bucket bucket) {
  const SyncRequest& request = session.request;
  std::vector<std::string> missing;
  if (session.in_bucket) {
    cells_.index().missing(bucket, session.gathered_at, missing);
  } else {
    const BucketContext theirs{request.vector, find_ahead(request.ahead, bucket)};
    cells_.index().missing(bucket, theirs.vector(), missing);
    // If the live cells are equal on both sides, only the missing writes are sent.
    session.whole = request.full && request.digests[bucket] != cells_.digest(bucket);
    if (session.whole) {
      const std::set<ByteView> changed(missing.begin(), missing.end());
      const bool compared = session.comparison == Comparison::kDone;
      for (const std::string& key : session.listing->keys(bucket)) {
        if (changed.contains(key)) continue;
        if (!compared || session.listing->differs(key)) session.keys.push_back(key);
      }
    }
  }
  std::set<ByteView> sent;  // the index has a cell once for each of its dots
  for (const std::string& key : missing) {
    if (sent.insert(key).second) session.keys.push_back(key);
  }
  session.gathered_at = causal_.context(bucket).vector();
  session.in_bucket = !session.keys.empty();
  return session.in_bucket;
}

}  // namespace capstan::ap
