// Turns the writes in a store that no longer owns their keys into entries of the conflict log.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/cell.h"
#include "ap/replica/collected_deletes.h"
#include "ap/wire/loss.h"
#include "core/storage/table.h"
#include "core/util/limits.h"

namespace capstan::ap {

// The store must not change between the calls for the rows of one list.
class StrandedWrites {
 public:
  // Also gets whether the write is an increment with a sum.
  using KnownWrite = std::function<bool(const Dot& dot, bool has_sum)>;

  // Writes without a timestamp get `now`.
  explicit StrandedWrites(Stamp now) : now_(now) {}

  // One entry for each write in the cell that the key's new owner does not know. `scan` is null if
  // the store is evicting its rows, because its deletes are then not those of clients.
  std::vector<Loss> of(const std::string& row, const Cell& stored, const KnownWrite& is_known,
                       const RowScan& scan);

  // The older contents of a key whose TTL or lease a late write has renewed, and then its deadline.
  // The cluster may have expired them. A delete looks the same there, so they go to the log and not
  // to the data. The winner of a number has the dot of one of its writes, for has_restarted().
  std::vector<Loss> renewed_contents(const std::string& key, const Cell& expiry,
                                     const KnownWrite& is_known, const RowScan& scan) const;

 private:
  bool edits_older_list(const std::string& row, const Dot& write, const KnownWrite& is_known,
                        const RowScan& scan);

  Stamp now_;
  // The latest list, and its first and last element that no late write has inserted.
  std::string list_, first_older_, last_older_;
};

// Whether `cell` is a counter that has started again without `write`.
bool has_restarted(const Cell& cell, const Dot& write);

// Reads all that must outlive a store: its conflict log, the writes that its cluster lacks, and the
// additions to remove-wins sets that a cutover has omitted.
class EndedStoreReader {
 public:
  struct Options {
    VersionVector known;  // to the cluster
    bool has_late_writes = true, has_markers = true;
    Stamp now = {};
    // More late writes would only evict the earlier ones from the log.
    std::size_t late_bytes_max = kConflictLogBytesMax;
  };
  explicit EndedStoreReader(Options options) : options_(std::move(options)) {}

  // Visits a bounded number of rows, so the result can be empty before the end.
  std::vector<Loss> next(const Table& table);
  bool is_done() const { return stage_ == Stage::kDone; }
  bool omits_late_writes() const { return late_bytes_ > options_.late_bytes_max; }

 private:
  enum class Stage : std::uint8_t { kLog, kCells, kDone };

  void read_cell(const Table& table, const std::string& row, const Cell& cell,
                 std::vector<Loss>& out);

  Options options_;
  StrandedWrites stranded_{options_.now};
  Stage stage_ = Stage::kLog;
  std::string next_;
  std::size_t late_bytes_ = 0;
};

}  // namespace capstan::ap
