// Reads the rows that one LMDB transaction sees. A space consists of a tree and of sorted runs
// (core/storage/sorted_run.h). The newest run that has a key holds its value, and otherwise the
// tree does. A tombstone in that run means that the key has no row.
#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "core/storage/lmdb_records.h"
#include "core/storage/lmdb_residency.h"
#include "core/storage/run_filter.h"
#include "core/storage/run_manifest.h"
#include "core/storage/sorted_run.h"

namespace capstan::lmdb {

inline constexpr std::uint32_t kFormatWithoutRuns = 1, kFormatWithRuns = 2,
                               kFormatWithTombstones = 3;
inline constexpr ByteView kRunManifestKey = "manifest";

// The databases of one opening of the file.
struct Layout {
  using Trees = std::array<MDB_dbi, static_cast<std::size_t>(Space::kCount)>;

  MDB_dbi main = 0;
  std::array<Trees, 2> generations{};
  std::optional<MDB_dbi> runs;  // absent if the disk had no room to create it
  std::uint64_t salt = 0;       // for the hashes of long keys
  std::span<char> map;          // of the file; empty if it was not found
  std::size_t page_bytes = 0;
  // The kernel's read-ahead is off, because it would evict more than it saves.
  std::atomic<bool> exceeds_memory = false;
};

std::string tree_name(std::size_t generation, std::size_t space);

class TxnReader {
 public:
  // The reader is valid as long as the transaction and `layout`.
  static Result<TxnReader> open(MDB_txn* txn, const Layout& layout, const RunFilters& filters);

  // Sets `record`. Returns an LMDB error code, such as MDB_NOTFOUND, or kBadBlock.
  int find(Space space, ByteView stored_key, ByteView& record) const;
  // Also finds a tombstone.
  int find_in_runs(Space space, ByteView stored_key, ByteView& record) const;

  // These four see the last commit, and never wait for the disk.
  bool is_empty(Space space) const {
    return filters(space).empty() && root_page(space) == UINT64_MAX;
  }
  // The next pages that the lookup needs and the page cache lacks.
  std::vector<FileExtent> missing_pages(Space space, ByteView stored_key, Lookup lookup) const;
  void start_reading(FileExtent extent) const { residency_.start_reading(extent); }
  // `source` is the ID of a run, or RunInfo::kTree.
  void read_ahead(Space space, std::uint64_t source, ByteView stored_key) const;

  MDB_txn* txn() const { return txn_; }
  const Layout& layout() const { return *layout_; }
  std::uint32_t format() const { return format_; }
  std::size_t live_generation() const { return live_; }
  MDB_dbi tree(Space space) const { return layout_->generations[live_][std::to_underlying(space)]; }
  RunRef run(Space space, std::uint64_t id) const { return {txn_, *layout_->runs, space, id}; }
  const RunManifest& manifest() const { return manifest_; }
  // One filter for each run of manifest().of(space). A null filter excludes no key.
  using Filters = std::vector<std::shared_ptr<const RunFilter>>;
  const Filters& filters(Space space) const { return filters_[std::to_underlying(space)]; }

 private:
  TxnReader(MDB_txn* txn, const Layout& layout)
      : txn_(txn), layout_(&layout), residency_(layout.map, layout.page_bytes) {}

  bool tree_may_hold(Space space, ByteView stored_key) const;
  // Space::kCount stands for the database of the runs.
  std::uint64_t root_page(Space space) const;

  MDB_txn* txn_;
  const Layout* layout_;
  std::uint32_t format_ = kFormatWithoutRuns;
  std::size_t live_ = 0;
  RunManifest manifest_;
  std::array<Filters, static_cast<std::size_t>(Space::kCount)> filters_;
  std::array<Filters::value_type, static_cast<std::size_t>(Space::kCount)> tree_filters_;
  mutable Residency residency_;
  mutable std::array<std::uint64_t, static_cast<std::size_t>(Space::kCount) + 1> roots_{};
};

// Keeps the disk ahead of an ascending pass over a tree or a run, if the file exceeds the memory.
class ReadAhead {
 public:
  ReadAhead(const TxnReader& reader, Space space, std::uint64_t source)
      : reader_(reader), space_(space), source_(source) {}

  void restart() { due_ = passed_ + kFirstBytes; }
  // The pass has moved over `bytes`, and has reached this key.
  void advance(ByteView stored_key, std::size_t bytes) {
    passed_ += bytes;
    if (passed_ < due_) return;
    due_ = passed_ + Residency::kReadAheadBytes / 3;
    reader_.read_ahead(space_, source_, stored_key);
  }

 private:
  static constexpr std::uint64_t kFirstBytes = 8192;  // most scans end sooner

  const TxnReader& reader_;
  Space space_;
  std::uint64_t source_;
  std::uint64_t passed_ = 0, due_ = kFirstBytes;
};

}  // namespace capstan::lmdb
