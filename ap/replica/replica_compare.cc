// Level 2: two copies that no longer know what changed since they last agreed, because one came
// back from a backup or was away for too long, find out which of their cells differ (ap/wire/sketch.h).
// So of a bucket that differs only these travel.
//
//     behind ── SyncRequest, a digest a bucket ──► ahead
//     behind ◄─ SketchWanted, what differs ─────── ahead
//     behind ── Sketch ──────────────────────────► ahead    and again, with more symbols
//     behind ◄─ SyncSlice, SyncSlice ... ───────── ahead
//
// Buckets go whole where the requester has nothing, where there is little to save, and where so
// much differs that symbols would be no cheaper.
#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "ap/replica/replica.h"
#include "ap/wire/packed.h"
#include "core/util/hash.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kFirstSymbols = 256, kFewSymbols = 16;
constexpr std::size_t kSymbolsAtOnce = 32 * 1024;  // some 900 kB
constexpr std::size_t kKeysASymbol = 4;            // if fewer, buckets go whole
constexpr std::size_t kBytesSaved = 64;            // of a key, at least
// An item is added in a fraction of the time that reading and hashing its cell takes.
constexpr std::size_t kAddedAtOnce = 8;

}  // namespace

// ---- Both sides ---------------------------------------------------------------------------------

void Replica::compares(Listing& listing, std::vector<Bucket> buckets) {
  if (listing.compared == buckets) return;
  listing.compared = std::move(buckets);
  listing.bucket = listing.key = 0;
  listing.items.clear();
}

// Some of the way; true when `out` is complete. A cell that changes after it was read is no harm:
// what it changed to is sent for its own sake, or was written by the requester.
bool Replica::make_symbols(Listing& of, SymbolsOf& out) const {
  std::size_t left = options_.list_keys_max;
  for (; of.bucket < of.compared.size(); ++of.bucket, of.key = 0) {
    const std::vector<std::string>& keys = of.keys[of.compared[of.bucket]];
    for (; of.key < keys.size(); ++of.key) {
      if (left-- == 0) return false;
      const std::optional<Cell> cell = load(keys[of.key]);
      if (!cell || !cell->live()) continue;
      of.items.push_back({xxh3(keys[of.key]), hash_of(keys[of.key], *cell).low});
    }
  }
  for (left *= kAddedAtOnce; out.added < of.items.size(); ++out.added) {
    if (left-- == 0) return false;
    add_to(out.symbols, out.first, of.items[out.added]);
  }
  return true;
}

// ---- Who is ahead -------------------------------------------------------------------------------

void Replica::compare_or_serve(MemberId to, Serve& session) {
  std::vector<Bucket> buckets;
  std::size_t keys = 0;
  for (std::size_t b = 0; b < kBuckets; ++b) {
    if (session.request.digests[b] == bucket_digests_[b].sum()) continue;
    buckets.push_back(static_cast<Bucket>(b));
    keys += session.all.keys[b].size();
  }
  if (session.request.vector.empty() || keys * kBytesSaved < options_.slice_bytes) {
    return serve(to, session);
  }
  session.comparison = Serve::Comparison::kUnderWay;
  session.symbols_max = std::clamp(keys / kKeysASymbol, kFewSymbols, kSymbolsMax);
  compares(session.all, std::move(buckets));
  want_symbols(to, session);
}

void Replica::want_symbols(MemberId from, Serve& session) {
  const std::size_t first = session.difference.size();
  const std::size_t more = std::clamp(first, kFirstSymbols, kSymbolsAtOnce);
  const std::size_t last = std::min(first + more, session.symbols_max);
  session.ours = {.first = first, .symbols = std::vector<Symbol>(last - first)};
  session.theirs.clear();
  send_sync(from, SketchWanted{session.session, static_cast<std::uint32_t>(first),
                               static_cast<std::uint32_t>(last), session.all.compared});
}

void Replica::receive(MemberId from, Sketch sketch) {
  sync_bytes_.in += pack(sketch).size() + kEnvelopeBytes;
  const auto at = serves_.find(from);
  if (at == serves_.end() || at->second.session != sketch.session) return;
  Serve& session = at->second;
  if (session.comparison != Serve::Comparison::kUnderWay || session.ours.first != sketch.first ||
      session.ours.symbols.size() != sketch.symbols.size()) {
    return;
  }
  session.progress = ticks_;
  session.theirs = std::move(sketch.symbols);
  compare(from, session);
}

void Replica::compare(MemberId with, Serve& session) {
  if (!make_symbols(session.all, session.ours)) return give_sign_of_life(with, session);
  if (session.theirs.empty()) return;
  subtract(session.ours.symbols, session.theirs);
  std::ranges::move(session.ours.symbols, std::back_inserter(session.difference));
  if (const auto found = decode(session.difference)) {
    for (const SketchItem& item : *found) session.all.differing.insert(item.key);
    session.comparison = Serve::Comparison::kDone;
  } else if (session.difference.size() < session.symbols_max) {
    return want_symbols(with, session);
  } else {
    session.comparison = Serve::Comparison::kNone;
  }
  session.difference = {};
  serve(with, session);
}

// ---- Who is behind ------------------------------------------------------------------------------

void Replica::receive(MemberId from, const SketchWanted& wanted) {
  sync_bytes_.in += pack(wanted).size() + kEnvelopeBytes;
  if (!pull_ || pull_->peer != from || pull_->session != wanted.session || !pull_->asked ||
      !pull_->full || pull_->begun) {
    return;
  }
  compares(pull_->ours, wanted.buckets);
  pull_->sketch = {.first = wanted.first,
                   .symbols = std::vector<Symbol>(wanted.last - wanted.first)};
  send_symbols();
}

void Replica::send_symbols() {
  pull_->progress = ticks_;
  if (!make_symbols(pull_->ours, pull_->sketch)) return;
  SymbolsOf done = std::exchange(pull_->sketch, {});
  send_sync(pull_->peer, Sketch{pull_->session, static_cast<std::uint32_t>(done.first),
                                std::move(done.symbols)});
}

// Full join: what we hold in a bucket listed whole, the sender does not, and it has seen. It was
// deleted there so long ago that the tombstone is gone.
KeyDots Replica::gone(const std::vector<SyncSlice>& slices) const {
  KeyDots out;
  std::set<Bucket> whole;
  std::set<std::uint64_t> differing;
  for (const SyncSlice& slice : slices) {
    whole.insert(slice.whole_buckets.begin(), slice.whole_buckets.end());
    differing.insert(slice.differing.begin(), slice.differing.end());
  }
  if (whole.empty()) return out;
  std::map<ByteView, const CellState*> listed;
  for (const SyncSlice& slice : slices) {
    for (const CellState& cell : slice.cells) listed[cell.key] = &cell;
  }
  const SyncSlice& end = slices.back();
  for (const Bucket bucket : whole) {
    const Known seen{end.vector, find_ahead(end.ahead, bucket)};
    for (const std::string& key : pull_->ours.keys[bucket]) {
      const auto at = listed.find(key);
      const CellState* theirs = at == listed.end() ? nullptr : at->second;
      if (theirs == nullptr && end.compared && !differing.contains(xxh3(key))) continue;
      const std::optional<Cell> cell = load(key);
      if (!cell) continue;
      // A counter may be there and lack what it has forgotten of single actors.
      cell->each_dot([&](const Dot& dot) {
        const bool there = theirs != nullptr &&
                           (dot == cell->tag.dot ? bool(theirs->dot)
                                                 : theirs->counter.find(dot.actor) != nullptr ||
                                                       theirs->siblings.find(dot) != nullptr);
        if (!there && seen.covers(dot)) out.emplace_back(key, dot);
      });
      find_outlived(key, cell->counter, theirs == nullptr ? nullptr : &theirs->counter, seen, out);
    }
  }
  return out;
}

}  // namespace capstan::ap
