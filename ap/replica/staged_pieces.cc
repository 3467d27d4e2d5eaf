// ap/replica/saved_state.cc has the layout of the rows.
#include "ap/replica/staged_pieces.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/replica/saved_state.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {

SyncSlice unpack_staged(ByteView bytes) {
  Result<SyncSlice> slice = unpack_slice(shared_bytes(std::string(bytes)));
  CAPSTAN_ASSERT(slice);
  return *std::move(slice);
}

std::string StagedPieces::Piece::row() const {
  std::string name(kStageName);
  put_u8(name, bucket);
  put_u64_be(name, number);
  if (is_key_part) name += 'p';
  return name;
}

void StagedPieces::load() {
  table_.scan(Space::kMeta, Piece().row(), kPartialMergePrefix, [this](ByteView name, ByteView) {
    Reader in(name.substr(kStageName.size()));
    const Bucket bucket = in.u8();
    const Piece piece{in.u64_be(), bucket, !in.done()};
    queues_[bucket].push_back(piece);
    next_number_ = std::max(next_number_, piece.number + 1);
    return true;
  });
  for (std::vector<Piece>& queue : queues_) {
    for (; !queue.empty() && queue.back().is_key_part; queue.pop_back()) {
      open_.push_back(queue.back());
    }
  }
  drop_open_parts();
}

SyncSlice StagedPieces::read(const Piece& piece) const {
  const std::optional<std::string> bytes = table_.get(Space::kMeta, piece.row());
  CAPSTAN_ASSERT(bytes);
  return unpack_staged(*bytes);
}

void StagedPieces::each_read(const std::function<void(const SyncSlice&)>& visit) const {
  for (const std::vector<Piece>& queue : queues_) {
    for (const Piece& piece : queue) {
      if (!piece.is_key_part) visit(read(piece));
    }
  }
}

StagedPieces::Piece StagedPieces::store(const SyncSlice& piece, bool is_key_part) {
  const Piece stored{next_number_++, static_cast<Bucket>(piece.first_bucket), is_key_part};
  table_.put(Space::kMeta, stored.row(), pack_slice(piece));
  return stored;
}

void StagedPieces::drop_open_parts() {
  for (const Piece& part : std::exchange(open_, {})) table_.erase(Space::kMeta, part.row());
}

void StagedPieces::close_parts() {
  for (const Piece& part : std::exchange(open_, {})) queues_[part.bucket].push_back(part);
}

void StagedPieces::add(const SyncSlice& piece) {
  CAPSTAN_ASSERT(open_.empty());
  const Piece stored = store(piece, false);
  queues_[stored.bucket].push_back(stored);
}

void StagedPieces::clear() {
  for (std::vector<Piece>& queue : queues_) {
    for (const Piece& piece : std::exchange(queue, {})) table_.erase(Space::kMeta, piece.row());
  }
  assume_saved();
}

bool StagedPieces::empty() const {
  return std::ranges::all_of(queues_, [](const auto& queue) { return queue.empty(); });
}

bool StagedPieces::can_take(Bucket bucket) const {
  if (empty(bucket)) return false;
  const bool is_saved = !unsaved_[bucket] && !(saving_[bucket] && table_.freezing());
  return is_key_part_next(bucket) || is_saved || key_mutants::last_part_precedes_checkpoint;
}

SyncSlice StagedPieces::take(Bucket bucket) {
  CAPSTAN_ASSERT(can_take(bucket));
  std::vector<Piece>& queue = queues_[bucket];
  const Piece piece = queue.front();
  queue.erase(queue.begin());
  if (piece.is_key_part) unsaved_.set(bucket);
  SyncSlice slice = read(piece);
  table_.erase(Space::kMeta, piece.row());
  return slice;
}

bool StagedPieces::needs_checkpoint() const {
  if (unsaved_.none()) return false;
  return std::ranges::any_of(queues_, [this](const std::vector<Piece>& queue) {
    return !queue.empty() && unsaved_[queue.front().bucket] && !can_take(queue.front().bucket);
  });
}

bool StagedPieces::awaits_checkpoint() const {
  return !empty() && std::ranges::none_of(queues_, [this](const std::vector<Piece>& queue) {
    return !queue.empty() && can_take(queue.front().bucket);
  });
}

void StagedPieces::checkpoint_begins() { saving_ = std::exchange(unsaved_, {}); }

}  // namespace capstan::ap
