// A copy of a member's base for one that is to join (ap/replica/base_copy.h), without what lies between
// two processes but its bytes.
#pragma once

#include <memory>
#include <utility>
#include <vector>

#include "ap/replica/base_copy.h"
#include "core/storage/memory_base.h"
#include "core/util/check.h"

namespace capstan::test {

// Null: nothing was ever checkpointed in `from`.
inline std::unique_ptr<MemoryBase> copied_base(const Base& from,
                                               ClusterVersion version = ClusterVersion::kNewest) {
  Result<std::unique_ptr<BaseView>> view = from.view();
  CAPSTAN_ASSERT(view);
  std::optional<ap::BaseCopy> copy = ap::BaseCopy::open(*std::move(view), version);
  if (!copy) return nullptr;
  auto out = std::make_unique<MemoryBase>();
  for (bool more = true; more;) {
    std::vector<Change> rows, arrived;
    const Result<bool> next = copy->next(1000, rows);
    CAPSTAN_ASSERT(next);
    more = *next;
    std::string bytes;
    for (const Change& row : rows) put_row(bytes, row);
    for (Reader in(bytes); in.ok() && !in.done();) arrived.push_back(read_row(in));
    CAPSTAN_ASSERT(arrived.size() == rows.size() && out->stage(arrived));
  }
  CAPSTAN_ASSERT(out->install());
  return out;
}

}  // namespace capstan::test
