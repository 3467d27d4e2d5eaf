// The row of the totals (notation: core/util/coding.h):
//
//   totals = v keys, v keys with a deadline, 256 v keys with garbage, by bucket
#include "ap/replica/key_store.h"

#include <algorithm>

#include "ap/key/row_place.h"
#include "core/util/check.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {
namespace {

constexpr ByteView kKeyTotalsRow = "s";

}  // namespace

void each_stored_key(const Table& table, ByteView from, ByteView to,
                     const std::function<bool(const StoredKey&)>& visit) {
  table.scan(kKeySpace, concat(kHeadPrefix, from),
             to.empty() ? std::string(kHeadsEnd) : concat(kHeadPrefix, to),
             [&](ByteView row, ByteView bytes) {
               return visit(StoredKey(KeyRows(table), row.substr(kHeadPrefix.size()), bytes));
             });
}

bool stores_keys(const Table& table) { return table.get(kKeySpace, kKeyTotalsRow).has_value(); }

void KeyStore::restore(const SavedState& state) {
  const std::optional<std::string> row = table_.get(kKeySpace, kKeyTotalsRow);
  if (!row) return save();  // the row tells how the store is laid out
  Reader in(*row);
  totals_.keys = in.varint();
  totals_.expiring = in.varint();
  for (std::uint64_t& count : totals_.with_garbage_in) totals_.with_garbage += count = in.varint();
  CAPSTAN_ASSERT(in.done());
  if (state.ahead.empty() && state.trimmed.covers(state.vector)) return;
  each_stored_key(table_, {}, {}, [&](const StoredKey& key) {
    for (const KeyHead::Writer& one : key.head().writers()) {
      const Dot last{one.actor, one.last};
      if (!state.trimmed.covers(last)) cells_.index_key(bucket_of(key.name()), last, key.name());
    }
    return true;
  });
}

void KeyStore::save() {
  if (!is_active()) return;
  std::string row;
  put_varint(row, totals_.keys);
  put_varint(row, totals_.expiring);
  for (const std::uint64_t count : totals_.with_garbage_in) put_varint(row, count);
  table_.put(kKeySpace, kKeyTotalsRow, row);
}

std::shared_ptr<StoredKey> KeyStore::open(ByteView key) const {
  constexpr std::size_t kOpenKeysMax = 4;
  SlicedTask::count_work();
  for (const std::shared_ptr<StoredKey>& one : open_) {
    if (one->name() == key) return one;
  }
  if (open_.size() >= kOpenKeysMax) {
    std::erase_if(open_, [](const auto& one) { return one.use_count() == 1; });
  }
  auto opened = std::make_shared<StoredKey>(table_, kKeySpace, key);
  open_.push_back(opened);
  return opened;
}

bool KeyStore::has_deadlines_or_markers() const {
  bool found = !schedule_.due(KeyTtl::kNoDeadline - 1, 1).empty();
  each_stored_key(table_, marker_keys(), end_of_prefix(marker_keys()), [&](const StoredKey& key) {
    found = found || KeyView(key.head(), key.cells()).exists();
    return !found;
  });
  return found;
}

void KeyStore::close_all() {
  std::erase_if(open_, [](const auto& one) { return one.use_count() == 1; });
}

void KeyStore::set_trial(bool is_trial) {
  close_all();
  CAPSTAN_ASSERT(open_.empty());
  is_trial_ = is_trial;
}

}  // namespace capstan::ap
