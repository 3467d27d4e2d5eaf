#include "ap/legacy/mark_index.h"

#include <optional>

#include "ap/replica/expiry_mark.h"
#include "core/util/check.h"
#include "datatypes/expiry.h"

namespace capstan::ap::legacy {

void MarkIndex::changed(const std::string& row, bool was_marked, const Cell* is) {
  const bool marked = is != nullptr && is->marked;
  if (!marked && !was_marked) {
    if (any() && is_expiry(row)) check_awaited(row.substr(expiry_set().size()));
    return;
  }
  CAPSTAN_ASSERT(any() || !was_marked);
  for (std::uint64_t* count : {&count_, &by_bucket_.at(bucket_of(row))}) {
    *count = *count + (marked ? 1 : 0) - (was_marked ? 1 : 0);
  }
  Unsent entry{owner_of(row), false, row};
  entry.is_key = entry.owner == row;
  if (entry.is_key) check_awaited(row);
  if (marked && combined_mark(*is).unsent) {
    unsent_.insert(std::move(entry));
  } else {
    unsent_.erase(entry);
  }
}

void MarkIndex::check_awaited(const std::string& key) {
  std::optional<Cell> own, times;
  table_.show(Space::kCell, key, [&](ByteView bytes) {
    if (is_marked(bytes)) own = decode_cell(bytes);
  });
  if (own) {
    table_.show(Space::kCell, expiry_name(key), [&](ByteView at) { times = decode_cell(at); });
  }
  if (own && times && overruled_mark(*times, *own)) {
    awaited_.insert(key);
  } else {
    awaited_.erase(key);
  }
}

}  // namespace capstan::ap::legacy
