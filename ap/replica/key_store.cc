// The row of the totals (notation: core/util/coding.h):
//
//   totals = v keys, v keys with a deadline, 256 v keys with garbage, by bucket
#include "ap/replica/key_store.h"

#include <algorithm>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/legacy/legacy.h"
#include "core/util/check.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {
namespace {

constexpr ByteView kKeyTotalsRow = "s";

}  // namespace

void scan_heads(const Table& table, ByteView from, ByteView to, const Visitor& visit) {
  table.scan(
      kKeySpace, concat(kHeadPrefix, from),
      to.empty() ? std::string(kHeadsEnd) : concat(kHeadPrefix, to),
      [&](ByteView row, ByteView bytes) { return visit(row.substr(kHeadPrefix.size()), bytes); });
}

void each_stored_key(const Table& table, ByteView from, ByteView to,
                     const std::function<bool(const StoredKey&)>& visit) {
  if (legacy::has_unconverted_rows(table)) return legacy::each_key_or_rows(table, from, to, visit);
  scan_heads(table, from, to, [&](ByteView name, ByteView row) {
    return visit(StoredKey(KeyRows(table), name, row));
  });
}

std::unique_ptr<const StoredKey> read_stored_key(KeyRows rows, ByteView key) {
  const Table& table = rows.table();
  auto stored = std::make_unique<StoredKey>(std::move(rows), key);
  legacy::add_unconverted_rows(table, *stored);
  return stored;
}

bool stores_keys(const Table& table) { return table.get(kKeySpace, kKeyTotalsRow).has_value(); }

void KeyStore::restore(const SavedState& state) {
  const std::optional<std::string> row = table_.get(kKeySpace, kKeyTotalsRow);
  if (!row) return;
  Reader in(*row);
  totals_.keys = in.varint();
  totals_.expiring = in.varint();
  totals_.bytes = in.varint();
  for (std::uint64_t& count : totals_.with_garbage_in) totals_.with_garbage += count = in.varint();
  CAPSTAN_ASSERT(in.done());
  partial_.load();
  if (state.ahead.empty() && state.trimmed.covers(state.vector) && !partial_.any()) return;
  scan_heads(table_, {}, {}, [&](ByteView name, ByteView head_row) {
    const StoredKey key(KeyRows(std::as_const(table_)), name, head_row);
    for (const KeyHead::Writer& one : key.head().writers()) {
      const Dot last{one.actor, one.last};
      if (!state.trimmed.covers(last)) cells_.restore_key_index(bucket_of(name), last, name);
    }
    return true;
  });
}

// The row of the totals tells how the store is laid out.
void KeyStore::activate() {
  is_active_ = true;
  open_.clear();
  save();
}

void KeyStore::set_unconverted(Unconverted& rows, bool has_rows) {
  unconverted_ = &rows;
  has_rows_ = has_rows;
}

void KeyStore::save() {
  if (!is_active()) return;
  std::string row;
  put_varint(row, totals_.keys);
  put_varint(row, totals_.expiring);
  put_varint(row, totals_.bytes);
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
  if (has_rows_) legacy::add_unconverted_rows(table_, *opened);
  open_.push_back(opened);
  return opened;
}

std::shared_ptr<StoredKey> KeyStore::open_for_change(ByteView key, bool as_stored) {
  if (!has_rows_) return open(key);
  const auto is_converted = [](const StoredKey& one) {
    return !one.is_empty() && !one.notes().has_old_rows;
  };
  std::erase_if(open_, [&](const auto& one) { return one->name() == key && !is_converted(*one); });
  if (std::ranges::any_of(open_, [&](const auto& one) { return one->name() == key; })) {
    return open(key);
  }
  auto stored = std::make_shared<StoredKey>(table_, kKeySpace, key);
  if (!as_stored && !is_converted(*stored)) {
    unconverted_->convert(key);
    stored = std::make_shared<StoredKey>(table_, kKeySpace, key);
  }
  return open_.emplace_back(std::move(stored));
}

bool KeyStore::may_refuse(ByteView key) const {
  bool may = has_rows_;
  table_.show(kKeySpace, concat(kHeadPrefix, key),
              [&](ByteView row) { may = may || row_has_dropped_parts(row); });
  return may;
}

void KeyStore::expect(std::span<const ByteView> keys) const {
  constexpr std::size_t kNameBytesMax = 256;
  std::array<ByteView, Memtable::kExpectedMax> rows;
  for (std::size_t at = 0; at < keys.size(); ++at) {
    expected_[at].clear();
    append_all(expected_[at], kHeadPrefix, keys[at].substr(0, kNameBytesMax));
    rows.at(at) = expected_[at];
  }
  table_.expect(kKeySpace, std::span(rows).first(keys.size()));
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
  if (!is_trial) return;
  trial_revision_ = cells_.revision();
  trial_growth_ = 0;
}

Revision KeyStore::last_change(ByteView key) const {
  const std::shared_ptr<const StoredKey> stored = read(key);
  if (!stored->is_empty()) return stored->notes().changed;
  if (key_mutants::collected_key_unwatched) return {};
  return collected_at_[stored->name_hash() % collected_at_.size()];
}

}  // namespace capstan::ap
