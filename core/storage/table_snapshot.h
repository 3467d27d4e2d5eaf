// A read-only view of a table at one instant: its memtables over a view of the backend.
//
// Taking a snapshot writes nothing, so it works on a full disk. It copies no keys or values. It
// keeps up to two memtables alive, plus one reference for each of their rows.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "core/storage/base.h"
#include "core/storage/memtable.h"

namespace capstan {

class TableSnapshot final : public BaseView {
 public:
  // `memtables` is ordered newest first. Their current values must not be overwritten.
  TableSnapshot(const Base& base, std::unique_ptr<BaseView> view,
                std::vector<std::shared_ptr<const Memtable>> memtables);
  TableSnapshot(const TableSnapshot&) = delete;
  TableSnapshot& operator=(const TableSnapshot&) = delete;

  // Sorts a bounded number of rows, and returns false if none were left. An event loop calls it
  // once per iteration, because the first scan() would otherwise sort all rows at once.
  bool sort_some() const;
  Status scan(Space space, ByteView from, const Visitor& visit) const override;

  // An estimate of the total size of the rows.
  std::uint64_t bytes() const { return bytes_; }
  // Removes the backend pages that scans have read from the resident memory of this process.
  void release_pages() const { base_.let_go(); }

 private:
  const Base& base_;
  std::unique_ptr<BaseView> view_;
  std::vector<std::shared_ptr<const Memtable>> memtables_;
  std::vector<std::vector<ChangeRef>> rows_;  // of each memtable
  std::vector<std::span<ChangeRef>> runs_;    // separately sorted parts of rows_, newest first
  mutable std::size_t sorted_runs_ = 0;
  std::uint64_t bytes_;
};

}  // namespace capstan
