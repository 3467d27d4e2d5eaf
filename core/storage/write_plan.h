// Decides which changes of a commit go to the tree of their space, and which form a sorted run.
//
// LMDB copies every page that a transaction touches, and holds it in memory until the commit.
// Scattered changes to a large tree would cost a page each, so they go to the run. A delete is a
// tombstone there. These deletes never become tombstones:
//
//   - adjacent ones, as of a queue or a range, because they free whole pages and would slow scans
//   - those of large values, which free more than they write
//   - those of long keys, so that a group of long keys (lmdb_records.h) holds only rows
//   - those of Space::kHistory, because a compaction must free its space
//
// The plan affects only the cost. Reads return the same rows for either destination.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/storage/lmdb_reader.h"

namespace capstan::lmdb {

struct WritePlan {
  // kNowhere is for the delete of a key that has no row.
  enum class Destination : std::uint8_t { kTree, kRun, kNowhere };

  std::vector<Destination> destinations;  // one for each change
  std::uint64_t shadowed_bytes = 0;       // of the new run; see RunInfo
};

// `changes` are sorted and belong to `space`, which the transaction has not changed yet.
Result<WritePlan> plan_write(const TxnReader& reader, Space space,
                             std::span<const ChangeRef> changes, const RunPolicy& policy);

// Starts to read the pages that hold the old row, so that several reads overlap. A pass over
// changes calls it this many changes ahead.
inline constexpr std::size_t kDiskReadDistance = 64;
void read_old_row(const TxnReader& reader, const ChangeRef& change);

}  // namespace capstan::lmdb
