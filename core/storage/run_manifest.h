// The list of sorted runs in the LMDB backend, and the choice of the next merge. It does no I/O.
//
// A merge moves rows from adjacent runs to their target, in key order, over many transactions. Its
// only state is the `target` of its inputs, so it continues after a restart.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/base.h"

namespace capstan::lmdb {

struct RunInfo {
  static constexpr std::uint64_t kNoTarget = 0, kTree = 1, kFirstId = 2;

  std::uint64_t id = 0;
  std::uint64_t level = 0;  // the number of merges that have produced the run
  std::uint64_t rows = 0;
  std::uint64_t bytes = 0;           // of keys and records
  std::uint64_t shadowed_bytes = 0;  // an estimate of its tombstones and the records it replaces
  std::uint64_t target = kNoTarget;  // the ID of an older run, or kTree

  // Accounts for removed rows. Returns their share of shadowed_bytes.
  std::uint64_t remove(std::uint64_t removed_rows, std::uint64_t removed_bytes);
  friend bool operator==(const RunInfo&, const RunInfo&) = default;
};

class RunManifest {
 public:
  using Runs = std::vector<RunInfo>;  // newest first
  struct Merge {
    Space space;
    std::uint64_t target;
  };

  static Result<RunManifest> decode(ByteView bytes);
  std::string encode() const;

  Runs& of(Space space) { return spaces_[static_cast<std::size_t>(space)]; }
  const Runs& of(Space space) const { return spaces_[static_cast<std::size_t>(space)]; }
  // Null if there is no such run.
  const RunInfo* find(std::uint64_t id) const;
  // The sum of a field over all runs.
  std::uint64_t total(std::uint64_t RunInfo::* field) const;
  std::size_t runs_per_space_max() const;
  // The rows of the run when all merges into it have ended, at most.
  std::uint64_t final_rows(Space space, const RunInfo& run) const;

  // IDs are never reused.
  std::uint64_t take_id() { return next_id_++; }
  void clear() { spaces_ = {}; }
  void drop_empty_runs();
  std::uint64_t shadowed_bytes(Space space) const;
  // Scales the estimates of the runs down, so that their sum is at most `bytes`.
  void limit_shadowed_bytes(Space space, std::uint64_t bytes);

  // Makes the tree the target of all runs of the space, unless some already have that target.
  void merge_into_tree(Space space);
  // Returns the merge of the lowest level, and starts it if necessary. A merge starts when a level
  // has `fan_in` runs. Merges into the tree come last.
  std::optional<Merge> next_merge(std::size_t fan_in);

  friend bool operator==(const RunManifest&, const RunManifest&) = default;

 private:
  std::uint64_t next_id_ = RunInfo::kFirstId;
  std::array<Runs, static_cast<std::size_t>(Space::kCount)> spaces_;
};

}  // namespace capstan::lmdb
