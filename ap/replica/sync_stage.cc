#include "ap/replica/sync_stage.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <ranges>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/key/mutants.h"
#include "ap/replica/saved_state.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {
namespace {

constexpr std::uint8_t kStageFormat = 1;

Bucket bucket_of_piece(const SyncSlice& piece) { return static_cast<Bucket>(piece.first_bucket); }

// A server of release 0.2.0 repeats a cell that changes between the parts of its bucket.
void keep_latest_copies(std::vector<CellState>& cells) {
  std::set<std::string> seen;
  std::vector<CellState> kept;
  for (CellState& cell : cells | std::views::reverse) {
    if (cell.state || seen.insert(cell.key).second) kept.push_back(std::move(cell));
  }
  std::ranges::reverse(kept);
  cells = std::move(kept);
}

// Returns a slice for each bucket in which the read changes more than the final vector will.
std::map<Bucket, SyncSlice> split_by_bucket(std::vector<SyncSlice>& parts) {
  const SyncSlice& last = parts.back();
  std::map<Bucket, SyncSlice> pieces;
  for (SyncSlice& part : parts) {
    for (CellState& cell : part.cells) pieces[bucket_of(cell.key)].cells.push_back(std::move(cell));
    for (const auto& entry : part.ahead) pieces[entry.first].ahead = {entry};
    for (const Bucket bucket : part.whole_buckets) pieces[bucket].whole_buckets = {bucket};
    for (const std::uint64_t hash : part.differing) {
      pieces[bucket_of_hash(hash)].differing.push_back(hash);
    }
  }
  std::erase_if(pieces, [&](const auto& at) {
    return at.first < parts.front().first_bucket || at.first >= last.end_bucket;
  });
  for (auto& [bucket, piece] : pieces) {
    if (parts.size() > 1) keep_latest_copies(piece.cells);
    std::ranges::sort(piece.differing);
    piece.session = last.session;
    piece.run = last.run;
    piece.first_bucket = bucket;
    piece.end_bucket = static_cast<std::uint16_t>(bucket + 1);
    piece.full = last.full;
    piece.compared = last.compared;
    piece.vector = last.vector;
  }
  return pieces;
}

}  // namespace

// ---- Storage ------------------------------------------------------------------------------------

void SyncStage::save() {
  std::string row;
  put_u8(row, kStageFormat);
  put_u8(row, full_ ? 1 : 0);
  put_varint(row, coverage_.size());
  for (const Coverage& session : coverage_) {
    put_varint(row, session.end_bucket);
    put_vector(row, session.vector);
  }
  put_vector(row, held_);
  put_vector(row, trimmed_);
  put_bytes(row, is_complete() ? pack_slice(last_) : std::string());
  table_.put(Space::kMeta, kStageName, row);
}

void SyncStage::load() {
  pieces_.load();
  const std::optional<std::string> row = table_.get(Space::kMeta, kStageName);
  if (!row) return;
  Reader in(*row);
  const std::uint8_t format = in.u8();
  CAPSTAN_ASSERT(format == kStageFormat);
  full_ = in.u8() != 0;
  coverage_.resize(in.varint());
  for (Coverage& session : coverage_) {
    session.end_bucket = static_cast<std::uint16_t>(in.varint());
    session.vector = read_vector(in);
  }
  held_ = read_vector(in);
  trimmed_ = read_vector(in);
  const ByteView last = in.bytes();
  CAPSTAN_ASSERT(in.done() && !coverage_.empty());
  phase_ = last.empty() ? Phase::kReceiving : Phase::kPublishing;
  if (!full_) pieces_.each_read([this](const SyncSlice& piece) { index_keys(piece); });
  if (!is_complete()) return;
  last_ = unpack_staged(last);
  promised_ = coverage_.back().vector;
  if (mutants::publication_forgotten) clear();
}

void SyncStage::index_keys(const SyncSlice& piece) {
  for (const CellState& cell : piece.cells) {
    SlicedTask::count_work();
    keys_.add(cell.key, bucket_of_piece(piece));
  }
}

void SyncStage::clear() {
  pieces_.clear();
  partial_.clear();
  table_.erase(Space::kMeta, kStageName);
  phase_ = Phase::kEmpty;
  coverage_.clear();
  full_ = has_waiter_ = false;
  held_ = trimmed_ = {};
  keys_.clear();
  small_reads_ = large_reads_ = {};
  listing_.reset();
  last_ = SyncSlice();
}

// ---- Receiving ----------------------------------------------------------------------------------

VersionVector SyncStage::already_held() const {
  VersionVector held = causal_.vector();
  held.meet(coverage_.back().vector);
  return held;
}

// A full sync omits the writes that the server has deleted and garbage-collected. It finds those
// that the replica held at its start, but not those that have arrived since.
bool SyncStage::is_outdated() const { return full_ && already_held() != held_; }

bool SyncStage::can_continue(const VersionVector& theirs, const VersionVector& trimmed) const {
  if (!is_receiving() || is_outdated()) return false;
  // A full sync compares only published cells, so it cannot find a staged cell that was deleted.
  if (!joined(coverage_.front().vector, causal_.vector()).covers(trimmed) &&
      !mutants::stage_outlives_tombstone) {
    return false;
  }
  return joined(theirs, causal_.vector()).covers(coverage_.back().vector) ||
         mutants::any_server_continues;
}

// A server's heartbeat can be older than its slices.
bool SyncStage::may_continue(const PeerTable::Peer& peer) const {
  if (!is_receiving()) return false;
  const bool is_unknown = !peer.heard || peer.actor == server_;
  return can_continue(is_unknown ? coverage_.back().vector : peer.claim.vector);
}

bool SyncStage::is_useful(const PeerTable& peers) const {
  CAPSTAN_ASSERT(is_receiving());
  return !causal_.vector().covers(coverage_.back().vector) &&
         (std::ranges::any_of(peers.all(),
                              [this](const auto& at) { return may_continue(at.second); }) ||
          key_mutants::orphaned_stage_kept);
}

AheadVectors SyncStage::ahead() const {
  AheadVectors out;
  for (std::size_t b = 0; b < kBuckets; ++b) {
    const auto bucket = static_cast<Bucket>(b);
    VersionVector vector = causal_.context(bucket).vector();
    for (const Coverage& session : coverage_) {
      if (b < session.end_bucket) vector.join(session.vector);
    }
    vector.remove(causal_.vector());
    if (!vector.empty()) out.emplace_back(bucket, std::move(vector));
  }
  return out;
}

std::uint64_t SyncStage::staged_writes() const {
  std::uint64_t sum = 0, begin = 0;
  for (const Coverage& session : coverage_ | std::views::reverse) {
    sum += causal_.vector().lacks(session.vector) * (session.end_bucket - begin);
    begin = session.end_bucket;
  }
  return sum / kBuckets;
}

void SyncStage::discard() {
  CAPSTAN_ASSERT(!is_complete());
  if (is_receiving()) clear();
}

void SyncStage::take_key_parts(SyncSlice& slice) {
  CAPSTAN_ASSERT(!is_complete());
  const auto continues = [](const CellState& item) {
    return item.state && item.state->continues();
  };
  for (const CellState& item : slice.cells | std::views::filter(continues)) {
    const Bucket bucket = bucket_of(item.key);
    SyncSlice piece;
    piece.session = slice.session;
    piece.run = slice.run;
    piece.first_bucket = piece.end_bucket = bucket;
    piece.unfinished = true;
    piece.full = slice.full;
    piece.vector = slice.vector;
    if (const auto* ahead = find_ahead(slice.ahead, bucket)) piece.ahead = {{bucket, *ahead}};
    piece.cells = {item};
    causal_.clock().observe(item.stamp);
    pieces_.add_key_part(piece);
  }
  if (std::erase_if(slice.cells, continues) > 0) slice.packed.reset();
}

void SyncStage::add(std::vector<SyncSlice> parts, const SyncProgress& progress,
                    const Actor& server) {
  CAPSTAN_ASSERT(!is_complete());
  pieces_.close_parts();
  server_ = server;
  phase_ = Phase::kReceiving;
  full_ = full_ || parts.back().full;
  if (full_) keys_.clear();
  for (const SyncSlice& part : parts) trimmed_.join(part.trimmed);
  for (auto& [bucket, piece] : split_by_bucket(parts)) add_bucket(std::move(piece));

  const SyncSlice& read = parts.back();
  std::erase_if(coverage_, [&](const Coverage& one) { return one.end_bucket <= read.end_bucket; });
  coverage_.push_back({read.end_bucket, progress.first_vector});
  held_ = already_held();
  if (read.last) {
    last_ = SyncSlice();
    last_.ahead = {progress.ahead.begin(), progress.ahead.end()};
    last_.first_bucket = last_.end_bucket = kBuckets;
    last_.last = true;
    last_.full = read.full;
    last_.vector = read.vector;
    last_.forgotten = read.forgotten;
    last_.deleted = read.deleted;
    promised_ = progress.first_vector;
    phase_ = mutants::publish_before_checkpoint ? Phase::kPublishing : Phase::kComplete;
  }
  save();
}

// Each part of a large bucket becomes one row now, and one WAL record later.
void SyncStage::add_bucket(SyncSlice piece) {
  if (!full_) index_keys(piece);
  std::vector<CellState> cells = std::exchange(piece.cells, {});
  SyncSlice part = piece;
  part.unfinished = true;
  part.end_bucket = part.first_bucket;
  part.whole_buckets.clear();
  part.differing.clear();
  std::size_t bytes = 0;
  for (CellState& cell : cells) {
    if (bytes >= options_.slice_bytes) {
      pieces_.add(part);
      ++part.number;
      part.cells.clear();
      bytes = 0;
    }
    // A restart can interrupt the publication, and its provisional writes must be later than this.
    causal_.clock().observe(cell.stamp);
    bytes += bytes_of(cell);
    part.cells.push_back(std::move(cell));
  }
  piece.number = part.number;
  piece.cells = std::move(part.cells);
  pieces_.add(piece);
}

// ---- Publishing ---------------------------------------------------------------------------------

void SyncStage::checkpoint_begins() {
  if (is_publishing()) phase_ = Phase::kPublishing;
  if (phase_ == Phase::kComplete) phase_ = Phase::kCheckpointing;
}

bool SyncStage::is_current(const KeyBounds& bounds) {
  constexpr std::size_t kSmallReadMax = 16;  // a larger read would delay the small ones
  if (!is_publishing() || mutants::reads_during_publication) return true;
  const std::vector<Bucket> buckets = keys_.buckets_of(bounds, kSmallReadMax + 1);
  // A large read names its next buckets when it is retried.
  const bool is_large = full_ || buckets.size() > kSmallReadMax;
  has_waiter_ = has_waiter_ || is_large;
  BucketQueue& queue = is_large ? large_reads_ : small_reads_;
  for (const Bucket bucket : buckets) {
    if (!queue.entered[bucket]) queue.buckets.push_back(bucket);
    queue.entered.set(bucket);
  }
  return buckets.empty() && !full_;
}

bool SyncStage::can_merge(const BucketQueue& queue) const {
  return std::ranges::any_of(queue.buckets, [&](Bucket one) { return !pieces_.empty(one); });
}

// In the background, the disk sets the pace. A request waits for the disk only if the memtable has
// also used up a reserve, of which large reads get half.
bool SyncStage::can_publish(bool paused) const {
  constexpr std::size_t kReserveBytes = std::size_t{16} << 20;
  if (!is_publishing()) return false;
  const std::size_t reserve = can_merge(small_reads_) ? kReserveBytes
                              : has_waiter_           ? kReserveBytes / 2
                                                      : 0;
  if (table_.bytes() > options_.table_bytes_max + reserve) return false;
  return reserve > 0 || (!paused && journal_.is_persisted(last_step_));
}

// Returns false while a full sync is still listing the local keys.
bool SyncStage::has_listing() {
  if (full_ && !listing_) {
    listing_ = cells_.list_keys(KeyListing::Role::kRequester);
  }
  return !listing_ || listing_->advance(options_.list_keys_max);
}

void SyncStage::publish() {
  CAPSTAN_ASSERT(is_publishing());
  phase_ = Phase::kPublishing;
  if (!has_listing()) return;
  has_waiter_ = false;
  std::size_t bytes = 0;
  BucketQueue& awaited = can_merge(small_reads_) ? small_reads_ : large_reads_;
  if (can_merge(awaited)) {
    for (auto left = awaited.buckets.size(); left > 0 && bytes < options_.slice_bytes; --left) {
      const Bucket bucket = awaited.buckets.front();
      bytes += merge_bucket(bucket);
      awaited.buckets.pop_front();
      if (!pieces_.empty(bucket)) awaited.buckets.push_back(bucket);
    }
  } else {
    for (std::size_t b = 0; b < kBuckets && bytes < options_.slice_bytes; ++b) {
      bytes += merge_bucket(static_cast<Bucket>(b));
    }
  }
  if (pieces_.empty()) finish();
  if (journal_.has_records()) last_step_ = journal_.next_number();
}

void SyncStage::finish_partial_merges() {
  CAPSTAN_ASSERT(journal_.replaying());
  for (const std::string& key : partial_.keys()) {
    while (!pieces_.empty(bucket_of(key))) {
      if (has_listing()) merge_bucket(bucket_of(key));
    }
  }
}

// Stops after about a slice of key parts.
std::size_t SyncStage::merge_bucket(Bucket bucket) {
  if (pieces_.empty(bucket)) return 0;
  SyncProgress progress;
  progress.listing = listing_;
  if (listing_) progress.deleted = deleted_keys_of(last_);
  std::vector<SyncSlice> parts;
  std::size_t bytes = 0;
  while (!pieces_.empty(bucket)) {
    const bool is_key_part = pieces_.is_key_part_next(bucket);
    if (is_key_part && bytes >= options_.slice_bytes) break;
    SyncSlice part = pieces_.take(bucket);
    part.trimmed = trimmed_;
    for (const CellState& cell : part.cells) {
      bytes += bytes_of(cell);
      if (!keys_.empty() && !is_key_part) keys_.merged(cell.key, bucket);
    }
    if (is_key_part) {
      applier_.merge_key_part(part, progress);
    } else if (!parts.emplace_back(std::move(part)).unfinished) {
      applier_.receive(std::exchange(parts, {}), progress);
    }
  }
  CAPSTAN_ASSERT(parts.empty());
  if (pieces_.empty(bucket)) keys_.finish(bucket);
  return bytes;
}

void SyncStage::finish() {
  CAPSTAN_ASSERT(keys_.empty());
  SyncProgress progress;
  progress.first_vector = promised_;
  last_.trimmed = trimmed_;
  last_.packed = shared_bytes(pack_slice(last_));
  applier_.receive({last_}, progress);
  clear();
}

}  // namespace capstan::ap
