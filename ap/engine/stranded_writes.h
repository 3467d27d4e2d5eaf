// Turns the writes in a store that no longer owns their keys into entries of the conflict log.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/cell.h"
#include "ap/wire/loss.h"
#include "core/storage/table.h"

namespace capstan::ap {

// One entry for each write in the cell that the key's new owner does not know. `is_known` also gets
// whether the write is an increment with a sum. Writes without a timestamp get `now`.
using KnownWrite = std::function<bool(const Dot& dot, bool has_sum)>;
std::vector<Loss> stranded_writes(const std::string& row, const Cell& cell, Stamp now,
                                  const KnownWrite& is_known);

// Reads all that must outlive a store: its conflict log, the writes that its cluster lacks, and the
// additions to remove-wins sets that a cutover has omitted.
class EndedStoreReader {
 public:
  struct Options {
    VersionVector known;  // to the cluster
    bool has_late_writes = true, has_markers = true;
    Stamp now = {};
  };
  explicit EndedStoreReader(Options options) : options_(std::move(options)) {}

  // Visits a bounded number of rows, so the result can be empty before the end.
  std::vector<Loss> next(const Table& table);
  bool is_done() const { return stage_ == Stage::kDone; }

 private:
  enum class Stage : std::uint8_t { kLog, kCells, kDone };

  void read_cell(const Table& table, const std::string& row, const Cell& cell,
                 std::vector<Loss>& out) const;

  Options options_;
  Stage stage_ = Stage::kLog;
  std::string next_;
};

}  // namespace capstan::ap
