// Writes rows and merges sorted runs within one LMDB transaction.
//
// LMDB copies every page that a transaction touches, so scattered puts into a large tree write a
// page each. Such puts form a new sorted run instead. All other changes go to the tree, and remove
// their key from every run. Deletes therefore free their space at once and never slow a scan.
#pragma once

#include <cstdint>
#include <optional>
#include <span>

#include "core/storage/lmdb_reader.h"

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
  Status drop_runs();

  // Stores the manifest if it has changed.
  Status finish();
  const RunManifest& manifest() const { return manifest_; }
  bool wrote_run() const { return wrote_run_; }
  std::uint64_t rows_written() const { return rows_written_; }
  std::uint64_t bytes_written() const { return bytes_written_; }

 private:
  struct Estimate {
    bool scattered = false;
    std::uint64_t shadowed_bytes = 0;
  };

  Result<Estimate> estimate(Space space, std::span<const ChangeRef> changes,
                            const RunPolicy& policy) const;
  Status write_space(Space space, std::span<ChangeRef> changes,
                     const std::optional<RunPolicy>& policy);
  Status write_to_tree(Space space, std::span<const ChangeRef> changes);
  Status write_run(Space space, std::span<ChangeRef> puts, std::uint64_t shadowed_bytes);
  Status plan_merges_into_trees(const RunPolicy& policy, bool all);

  const TxnReader& reader_;
  RunFilters& filters_;
  RunManifest manifest_;
  bool wrote_run_ = false;
  std::uint64_t rows_written_ = 0, bytes_written_ = 0;
};

}  // namespace capstan::lmdb
