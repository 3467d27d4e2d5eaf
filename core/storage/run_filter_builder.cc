#include "core/storage/run_filter_builder.h"

#include <utility>

namespace capstan::lmdb {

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
