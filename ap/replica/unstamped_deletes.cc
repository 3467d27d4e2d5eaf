#include "ap/replica/unstamped_deletes.h"

#include <algorithm>

#include "ap/key/row_place.h"
#include "ap/replica/key_store.h"
#include "ap/wire/mutants.h"
#include "core/api/key_range.h"
#include "core/util/check.h"
#include "datatypes/data_removals.h"
#include "datatypes/expiry.h"

namespace capstan::ap {
namespace {

void note_unstamped(Books& books, const std::string& name, const Dot& dot) {
  CAPSTAN_ASSERT(is_expiry(name));
  books.collected(name, {CollectedDeletes::kUnstamped, dot});
}

}  // namespace

// The clears of a set share one entry.
void note_collected_marker(Books& books, const std::string& row, const Dot& tombstone) {
  const auto removal = is_expiry(row) ? data::removal_of(row) : std::nullopt;
  if (!removal || mutants::removal_forgotten) return;
  note_unstamped(books, row.substr(0, row.size() - removal->word.size()), tombstone);
}

void note_restarted_counter(Books& books, const std::string& row, const Cell& old,
                            const Cell& now) {
  if (old.live() || old.marked || now.has_register() || mutants::counter_delete_forgotten) return;
  if (now.counter.empty()) return;
  const DataType type = is_element(row) ? collection_of(row).type : DataType::kHash;
  const bool has_sums = type == DataType::kHash || type == DataType::kSortedSet ||
                        type == DataType::kDocument || now.counter.value() != 0;
  if (!has_sums) return;
  Dot last;
  for (const CounterSlot& restarted : now.counter.slots()) {
    if (!restarted.live()) continue;
    for (const CounterSlot& slot : old.counter.slots()) {
      if (slot.actor.node == restarted.actor.node) last = std::max(last, slot.dot());
    }
  }
  if (last) note_delete_before_restart(books, row, last);
}

void note_delete_before_restart(Books& books, const std::string& row, const Dot& write) {
  note_unstamped(books, expiry_name(row), write);
}

Dot delete_before_restart(const RowScan& scan, const std::string& row) {
  return CollectedDeletes::dot_of(scan, expiry_name(row));
}

bool may_have_missed_removal(const std::string& row, const Table& table, const Books& books,
                             const VersionVector& seen) {
  const std::optional<data::Markers> markers = data::markers_of(row);
  if (!markers) return false;
  const auto is_unseen_end = [&](const Sibling& one) {
    return !one.value && !seen.covers(one.dot);
  };
  const auto is_missed = [&](const std::string& prefix) {
    const Dot collected = CollectedDeletes::dot_of(scan_of(table), prefix);
    bool found = collected
                     ? !seen.covers(collected)
                     : books.deletes().until(prefix, mutants::unlisted_removal_ignored) != Stamp();
    table.scan(Space::kCell, prefix, end_of_prefix(prefix), [&](ByteView, ByteView bytes) {
      found = found || std::ranges::any_of(decode_cell(bytes).siblings.all(), is_unseen_end);
      return !found;
    });
    return found;
  };
  return is_missed(markers->removal) || is_missed(markers->clears);
}

bool may_have_missed_removal(const std::string& row, const KeyStore& keys, const Books& books,
                             const VersionVector& seen) {
  const std::optional<data::Markers> markers = data::markers_of(row);
  if (!markers) return false;
  if (may_have_missed_removal(row, keys.table(), books, seen)) return true;
  const auto has_unseen_end = [&](const std::string& prefix) {
    const RowPlace place = place_of(prefix);
    bool found = false;
    const auto has_tombstones = [](const CellSummary& some) { return !some.tombstones.empty(); };
    keys.read(place.key)->cells().scan(
        place.element, has_tombstones, [&](ByteView element, const KeyCell& cell) {
          if (!element.starts_with(place.element)) return false;
          found =
              std::ranges::all_of(cell.slots, &KeySlot::is_removed) && !cell.is_covered_by(seen);
          return !found;
        });
    return found;
  };
  return has_unseen_end(markers->removal) || has_unseen_end(markers->clears);
}

bool may_have_missed_removal(const std::string& row, const DeletedKeys& theirs) {
  const std::optional<data::Markers> markers = data::markers_of(row);
  return markers && (theirs.until(markers->removal, false) != Stamp() ||
                     theirs.until(markers->clears, false) != Stamp());
}

}  // namespace capstan::ap
