#include "core/storage/run_filter_builder.h"

#include <algorithm>
#include <utility>

namespace capstan::lmdb {
namespace {

constexpr std::uint64_t kFilteredTreeBytesMax = std::uint64_t{64} << 20;

// With this filter, the lookup of a new key reads no page. It is built in one step, so that no put
// can intervene. A large tree therefore gets none.
Status build_tree_filter(const TxnReader& reader, Space space, RunFilters& filters,
                         std::uint64_t bytes_max) {
  const RunManifest::Runs& runs = reader.manifest().of(space);
  const bool is_merging = std::ranges::count(runs, RunInfo::kTree, &RunInfo::target) > 0;
  if (is_merging || filters.find(RunFilters::id_of_tree(space)) != nullptr) return {};
  MDB_stat tree{};
  int code = mdb_stat(reader.txn(), reader.tree(space), &tree);
  if (code != 0) return failed("stat", code);
  const std::size_t bytes = (tree.ms_leaf_pages + tree.ms_overflow_pages) * tree.ms_psize;
  if (std::max(bytes, tree.ms_entries) > bytes_max) return {};
  auto filter = std::make_shared<RunFilter>(tree.ms_entries, 0);
  TreeCursor cursor(reader.txn(), reader.tree(space));
  ReadAhead ahead(reader, space, RunInfo::kTree);
  for (code = cursor.seek(Way::kUp, {}); code == 0; code = cursor.next()) {
    filter->add(RunFilter::hash(cursor.key()));
    ahead.advance(cursor.key(), cursor.key().size() + cursor.record().size());
  }
  if (code != MDB_NOTFOUND) return failed("scan", code);
  filters.publish(RunFilters::id_of_tree(space), std::move(filter));
  return {};
}

}  // namespace

Status build_tree_filters(const TxnReader& reader, RunFilters& filters,
                          std::uint64_t bytes_written) {
  constexpr std::uint64_t kBytesReadPerByteWritten = 16;
  const std::uint64_t bytes_max =
      std::min(kBytesReadPerByteWritten * bytes_written, kFilteredTreeBytesMax);
  for (const Space space : {Space::kNow, Space::kCell, Space::kTally}) {
    if (Status built = build_tree_filter(reader, space, filters, bytes_max); !built) return built;
  }
  return {};
}

Result<bool> RunFilterBuilder::step(const TxnReader& reader, RunFilters& filters,
                                    std::uint64_t step_bytes) {
  for (std::uint8_t i = 0; i < std::to_underlying(Space::kCount); ++i) {
    const Space space{i};
    for (const RunInfo& run : reader.manifest().of(space)) {
      if (filters.find(run.id) != nullptr) continue;
      if (std::exchange(run_, run.id) != run.id) {
        filter_ = std::make_shared<RunFilter>(reader.manifest().final_rows(space, run), run.level);
        resume_at_.clear();
      }
      const Status extended = extend(reader, reader.run(space, run.id), filters, step_bytes);
      if (!extended) return std::unexpected(extended.error());
      return true;
    }
    if (reader.manifest().of(space).empty()) continue;
    const Status built = build_tree_filter(reader, space, filters, kFilteredTreeBytesMax);
    if (!built) return std::unexpected(built.error());
  }
  *this = {};
  return false;
}

Status RunFilterBuilder::extend(const TxnReader& reader, const RunRef& run, RunFilters& filters,
                                std::uint64_t step_bytes) {
  RunCursor cursor(run);
  ReadAhead ahead(reader, run.space, run.id);
  int code = cursor.seek(Way::kUp, resume_at_);
  for (std::uint64_t bytes = 0; code == 0 && bytes < step_bytes; code = cursor.next()) {
    filter_->add(RunFilter::hash(cursor.key()));
    const std::size_t size = cursor.key().size() + cursor.record().size();
    bytes += size;
    ahead.advance(cursor.key(), size);
  }
  if (code != 0 && code != MDB_NOTFOUND) return failed("scan", code);
  if (code == 0) {
    resume_at_ = cursor.key();
  } else {
    filters.publish(run.id, std::move(filter_));
    run_ = 0;
  }
  return {};
}

}  // namespace capstan::lmdb
