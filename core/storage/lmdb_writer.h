// Writes rows and merges sorted runs within one LMDB transaction.
//
// Scattered changes form a new sorted run (core/storage/write_plan.h). All others go to the tree,
// and remove their key from every run.
//
// Invariant: a tombstone leaves the runs only together with all older records of its key, or when a
// newer record replaces it. A merge into another run therefore keeps it.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "core/storage/lmdb_reader.h"
#include "core/storage/purge_queue.h"

namespace capstan::lmdb {

class TxnWriter {
 public:
  // `reader` belongs to a write transaction that has not changed any rows yet. The writer does one
  // of the following operations, and finish() must follow it.
  TxnWriter(const TxnReader& reader, RunFilters& filters)
      : reader_(reader), filters_(filters), manifest_(reader.manifest()) {}

  // Without a policy, no run is created.
  Status write(const ChangeSource& changes, const std::optional<RunPolicy>& policy);
  Status stage(const ChangeSource& changes);
  // Does about policy.step_bytes of the most urgent merge. Every run must have its filter.
  Status merge(const RunPolicy& policy, bool into_trees);
  // Removes tombstones and the records that they hide from the first ranges, and removes the
  // finished part from `ranges`. It dirties about `step_bytes`.
  Status purge(PurgeRanges& ranges, std::uint64_t step_bytes);
  Status drop_runs();

  // Stores the manifest if it has changed.
  Status finish();
  const RunManifest& manifest() const { return manifest_; }
  bool wrote_run() const { return wrote_run_; }
  bool wrote_tombstones() const { return wrote_tombstones_; }
  std::uint64_t rows_written() const { return rows_written_; }
  std::uint64_t bytes_written() const { return bytes_written_; }

 private:
  Status write_space(Space space, std::span<ChangeRef> changes,
                     const std::optional<RunPolicy>& policy);
  Status write_to_tree(Space space, std::span<const ChangeRef> changes);
  Status write_run(Space space, std::span<ChangeRef> changes, std::uint64_t shadowed_bytes);
  Status plan_merges_into_trees(const RunPolicy& policy, bool all);

  const TxnReader& reader_;
  RunFilters& filters_;
  RunManifest manifest_;
  bool wrote_run_ = false, wrote_tombstones_ = false;
  std::uint64_t rows_written_ = 0, bytes_written_ = 0, bytes_erased_ = 0;
};

}  // namespace capstan::lmdb
