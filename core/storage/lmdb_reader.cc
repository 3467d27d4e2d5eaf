#include "core/storage/lmdb_reader.h"

#include <cstring>
#include <utility>

namespace capstan::lmdb {
namespace {

// Returns `invalid` if the value has the wrong size.
template <class Number>
Result<Number> read_number(MDB_txn* txn, MDB_dbi main, const char* name, Number invalid) {
  MDB_val key = val(name), value{};
  if (const int code = mdb_get(txn, main, &key, &value); code != 0) return failed(name, code);
  Number number = invalid;
  if (value.mv_size == sizeof number) std::memcpy(&number, value.mv_data, sizeof number);
  return number;
}

Result<RunManifest> read_run_manifest(MDB_txn* txn, const Layout& layout, std::uint32_t format) {
  MDB_val key = val(kRunManifestKey), value{};
  const int code = mdb_get(txn, layout.main, &key, &value);
  if (code == 0 && layout.runs) return RunManifest::decode(bytes_of(value));
  if (code != 0 && code != MDB_NOTFOUND) return failed("manifest", code);
  if (code == MDB_NOTFOUND && format < kFormatWithRuns) return RunManifest();
  return fail(ErrorCode::kCorrupt, "base.lmdb: the sorted runs or their manifest are missing");
}

}  // namespace

std::string tree_name(std::size_t generation, std::size_t space) {
  return (generation == 0 ? "a." : "b.") + std::to_string(space);
}

Result<TxnReader> TxnReader::open(MDB_txn* txn, const Layout& layout, const RunFilters& filters) {
  TxnReader reader(txn, layout);
  const Result<std::uint64_t> live = read_number(txn, layout.main, "generation", UINT64_MAX);
  if (!live) return std::unexpected(live.error());
  if (*live > 1) return fail(ErrorCode::kCorrupt, "base.lmdb: invalid generation");
  reader.live_ = *live;
  const Result<std::uint32_t> format = read_number(txn, layout.main, "format", kFormatWithoutRuns);
  if (!format) return std::unexpected(format.error());
  reader.format_ = *format;
  Result<RunManifest> manifest = read_run_manifest(txn, layout, *format);
  if (!manifest) return std::unexpected(manifest.error());
  reader.manifest_ = *std::move(manifest);
  for (std::size_t space = 0; space < reader.filters_.size(); ++space) {
    for (const RunInfo& run : reader.manifest_.of(static_cast<Space>(space))) {
      reader.filters_[space].push_back(filters.find(run.id));
    }
    reader.tree_filters_[space] = filters.find(RunFilters::id_of_tree(static_cast<Space>(space)));
  }
  return reader;
}

int TxnReader::find_in_runs(Space space, ByteView stored_key, ByteView& record) const {
  const Filters& all = filters(space);
  if (all.empty()) return MDB_NOTFOUND;
  const std::uint64_t hash = RunFilter::hash(stored_key);
  for (const auto& filter : all) {
    if (filter != nullptr) filter->prefetch(hash);
  }
  for (std::size_t i = 0; i < all.size(); ++i) {
    if (all[i] != nullptr && !all[i]->may_hold(hash)) continue;
    const int code = find_in_run(run(space, manifest_.of(space)[i].id), stored_key, record);
    if (code != MDB_NOTFOUND) return code;
  }
  return MDB_NOTFOUND;
}

bool TxnReader::tree_may_hold(Space space, ByteView stored_key) const {
  const auto& filter = tree_filters_[std::to_underlying(space)];
  return filter == nullptr || filter->may_hold(RunFilter::hash(stored_key));
}

int TxnReader::find(Space space, ByteView stored_key, ByteView& record) const {
  if (const int code = find_in_runs(space, stored_key, record); code != MDB_NOTFOUND) {
    return code == 0 && record.empty() ? MDB_NOTFOUND : code;
  }
  if (!tree_may_hold(space, stored_key)) return MDB_NOTFOUND;
  MDB_val key = val(stored_key), value{};
  const int code = mdb_get(txn_, tree(space), &key, &value);
  record = bytes_of(value);
  return code;
}

// The main database holds an MDB_db under the name of each database. A commit updates it.
std::uint64_t TxnReader::root_page(Space space) const {
  constexpr std::size_t kRootAt = 40;
  std::uint64_t& root = roots_[std::to_underlying(space)];
  if (root != 0) return root;
  const std::string name =
      space == Space::kCount ? "runs" : tree_name(live_, std::to_underlying(space));
  MDB_val key = val(name), value{};
  const bool found = mdb_get(txn_, layout_->main, &key, &value) == 0;
  return root = found ? field<std::uint64_t>(bytes_of(value), kRootAt) : UINT64_MAX;
}

std::vector<FileExtent> TxnReader::missing_pages(Space space, ByteView stored_key,
                                                 Lookup lookup) const {
  std::vector<FileExtent> missing;
  const bool exact = lookup == Lookup::kExact;
  const Filters& all = filters(space);
  const std::uint64_t hash = RunFilter::hash(stored_key);
  for (const auto& filter : all) {
    if (filter != nullptr) filter->prefetch(hash);
  }
  for (std::size_t i = 0; i < all.size(); ++i) {
    if (exact && all[i] != nullptr && !all[i]->may_hold(hash)) continue;
    const RunRef source = run(space, manifest_.of(space)[i].id);
    const auto pages = residency_.first_missing(
        root_page(Space::kCount), block_bound(source, stored_key), Lookup::kFirstFrom);
    if (pages) missing.push_back(*pages);
    if (!exact) continue;
    // An exact lookup ends at the first run that has the key, which a filter makes likely.
    ByteView record;
    if (pages ? all[i] != nullptr : find_in_run(source, stored_key, record) == 0) return missing;
  }
  if (exact && !tree_may_hold(space, stored_key)) return missing;
  if (const auto pages = residency_.first_missing(root_page(space), stored_key, lookup)) {
    missing.push_back(*pages);
  }
  return missing;
}

void TxnReader::read_ahead(Space space, std::uint64_t source, ByteView stored_key) const {
  if (!layout_->exceeds_memory) return;
  if (source == RunInfo::kTree) return residency_.read_ahead(root_page(space), stored_key);
  residency_.read_ahead(root_page(Space::kCount), block_bound(run(space, source), stored_key));
}

}  // namespace capstan::lmdb
