// Rebuilds the Bloom filters of the sorted runs after a restart, in bounded steps.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "core/storage/lmdb_reader.h"

namespace capstan::lmdb {

// Builds the missing filters of the trees in which commands look up absent rows. The work is
// bounded by the size of the commit that `reader` follows. No later commit may have begun.
Status build_tree_filters(const TxnReader& reader, RunFilters& filters,
                          std::uint64_t bytes_written);

class RunFilterBuilder {
 public:
  // Reads about `step_bytes` of a run that lacks its filter. Returns false if no run does. No merge
  // may add rows to a run until then. Also builds the filters of the trees, so the transaction
  // must not have changed a row yet.
  Result<bool> step(const TxnReader& reader, RunFilters& filters, std::uint64_t step_bytes);

 private:
  Status extend(const TxnReader& reader, const RunRef& run, RunFilters& filters,
                std::uint64_t step_bytes);

  std::uint64_t run_ = 0;
  std::shared_ptr<RunFilter> filter_;
  std::string resume_at_;
};

}  // namespace capstan::lmdb
