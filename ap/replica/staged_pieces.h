// The rows of a staged sync (ap/replica/sync_stage.h), as one queue for each bucket. A read of a
// server adds the parts of its large keys first, and then its other pieces.
//
// Invariant: a key part is open, and in no queue, until its read is complete. A restart drops it.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "ap/wire/message.h"
#include "core/storage/table.h"

namespace capstan::ap {

// For bytes whose checksum the backend has verified.
SyncSlice unpack_staged(ByteView bytes);
// Visits the key parts of a bucket in the order of their arrival. `visit` may change the table.
void each_staged_key_part(const Table& table, Bucket bucket,
                          const std::function<void(const SyncSlice&)>& visit);

class StagedPieces {
 public:
  explicit StagedPieces(Table& table) : table_(table) {}

  void load();
  // Visits the pieces that are no key parts.
  void each_read(const std::function<void(const SyncSlice&)>& visit) const;

  // The bucket of a piece is its first one.
  void add_key_part(const SyncSlice& piece) { open_.push_back(store(piece, true)); }
  bool has_open_parts() const { return !open_.empty(); }
  void drop_open_parts();
  // Call this before the first add() of a read.
  void close_parts();
  void add(const SyncSlice& piece);
  // Leaves the open parts.
  void clear();

  bool empty() const;
  bool empty(Bucket bucket) const { return queues_[bucket].empty(); }
  bool is_key_part_next(Bucket bucket) const { return queues_[bucket].front().is_key_part; }
  // The caller must merge the piece before the next checkpoint begins.
  SyncSlice take(Bucket bucket);

 private:
  struct Piece {
    std::uint64_t number;
    Bucket bucket;
    bool is_key_part;

    std::string row() const;
  };

  Piece store(const SyncSlice& piece, bool is_key_part);

  Table& table_;  // for Space::kMeta only
  std::array<std::vector<Piece>, kBuckets> queues_;
  std::vector<Piece> open_;
  std::uint64_t next_number_ = 0;
};

}  // namespace capstan::ap
