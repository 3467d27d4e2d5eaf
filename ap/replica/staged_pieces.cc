// ap/replica/saved_state.cc has the layout of the rows.
#include "ap/replica/staged_pieces.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "ap/replica/saved_state.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::ap {
namespace {

std::string rows_of(Bucket bucket) {
  std::string prefix(kStageName);
  put_u8(prefix, bucket);
  return prefix;
}

SyncSlice read_piece(const Table& table, ByteView row) {
  const std::optional<std::string> bytes = table.get(Space::kMeta, row);
  CAPSTAN_ASSERT(bytes);
  return unpack_staged(*bytes);
}

}  // namespace

SyncSlice unpack_staged(ByteView bytes) {
  Result<SyncSlice> slice = unpack_slice(shared_bytes(std::string(bytes)));
  CAPSTAN_ASSERT(slice);
  return *std::move(slice);
}

void each_staged_key_part(const Table& table, Bucket bucket,
                          const std::function<void(const SyncSlice&)>& visit) {
  const std::string prefix = rows_of(bucket);
  std::vector<std::string> rows;
  table.scan(Space::kMeta, prefix, kPartialMergePrefix, [&](ByteView name, ByteView) {
    if (!name.starts_with(prefix)) return false;
    if (name.size() > prefix.size() + sizeof(std::uint64_t)) rows.emplace_back(name);
    return true;
  });
  for (const std::string& row : rows) visit(read_piece(table, row));
}

std::string StagedPieces::Piece::row() const {
  std::string name = rows_of(bucket);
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

void StagedPieces::each_read(const std::function<void(const SyncSlice&)>& visit) const {
  for (const std::vector<Piece>& queue : queues_) {
    for (const Piece& piece : queue) {
      if (!piece.is_key_part) visit(read_piece(table_, piece.row()));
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
}

bool StagedPieces::empty() const {
  return std::ranges::all_of(queues_, [](const auto& queue) { return queue.empty(); });
}

SyncSlice StagedPieces::take(Bucket bucket) {
  CAPSTAN_ASSERT(!empty(bucket));
  std::vector<Piece>& queue = queues_[bucket];
  const Piece piece = queue.front();
  queue.erase(queue.begin());
  SyncSlice slice = read_piece(table_, piece.row());
  table_.erase(Space::kMeta, piece.row());
  return slice;
}

}  // namespace capstan::ap
