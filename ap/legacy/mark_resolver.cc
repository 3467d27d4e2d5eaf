#include "ap/legacy/mark_resolver.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "ap/engine/mutants.h"
#include "ap/legacy/expiry_rows.h"
#include "ap/legacy/row_replica.h"
#include "core/util/check.h"
#include "datatypes/element.h"

namespace capstan::ap::legacy {

// The rows of one key leave together, unless they are far more than the limit.
void MarkResolver::send_answers() {
  constexpr std::size_t kBytesAtOnce = std::size_t{256} << 10, kRowBytes = 512;
  constexpr std::size_t kKeyBytesAtOnce = 32 * kBytesAtOnce;
  if (replica_.is_publishing()) return;
  const std::set<MarkIndex::Unsent>& unsent = rows_of(replica_).marks().unsent();
  std::string owner;
  for (std::size_t bytes = 0; !unsent.empty() && bytes < kKeyBytesAtOnce;) {
    const MarkIndex::Unsent next = *unsent.begin();
    if (std::exchange(owner, next.owner) != next.owner) {
      if (bytes >= kBytesAtOnce) return;
      replica_.cut_if_large();
    }
    bytes += kRowBytes + next.row.size() + rows_of(replica_).answer_marks(next.row);
    CAPSTAN_ASSERT(!unsent.contains(next));
  }
}

// A row whose marks are not all stable gets another notice with the last of them.
void MarkResolver::finalize_stable(Micros delay, std::size_t& left) {
  const Micros now = replica_.time().monotonic;
  for (std::string& row : rows_of(replica_).marks().take_stable())
    stable_.emplace_back(now, std::move(row));
  if (replica_.is_publishing() || !rows_of(replica_).marks().unsent().empty()) return;
  const auto is_stable = [&](const Sibling& one) {
    return !one.value || replica_.trimmed().covers(one.dot);
  };
  for (; left > 0 && !stable_.empty() && stable_.front().first + delay <= now; --left) {
    const std::string row = std::move(stable_.front().second);
    stable_.pop_front();
    const std::optional<Cell> cell = replica_.load(row);
    if (!cell || !cell->marked || !std::ranges::all_of(cell->siblings.all(), is_stable)) continue;
    rows_of(replica_).finalize_marks(row);
    replica_.cut_if_large();
  }
}

bool MarkResolver::is_marked(const std::string& key) const {
  bool marked = false;
  if (!rows_of(replica_).marks().any()) return false;
  table_.show(Space::kCell, key, [&](ByteView cell) { marked = ap::is_marked(cell); });
  return marked;
}

void MarkResolver::discard(const std::string& key) {
  if (mutants::delete_keeps_marks) return;
  std::vector<std::string> rows;
  for (const std::string& collection : possible_collections(table_, key)) {
    table_.scan(Space::kCell, collection, end_of_collection(collection),
                [&](ByteView row, ByteView cell) {
                  if (ap::is_marked(cell)) rows.emplace_back(row);
                  return true;
                });
  }
  for (const std::string& row : rows) rows_of(replica_).finalize_marks(row);
  rows_of(replica_).finalize_marks(key);
}

bool MarkResolver::awaits_contents(const KeyBounds& bounds, bool quorum_only) const {
  const std::set<std::string>& awaited = rows_of(replica_).marks().awaited();
  for (auto key = awaited.lower_bound(bounds.from); key != awaited.end(); ++key) {
    if (bounds.single ? *key != bounds.from : !bounds.contains(*key)) break;
    const auto counts = [&](const Moment& time) {
      return time.ms > replica_.wall() / kMillisecond && (time.at_quorum || !quorum_only);
    };
    if (std::ranges::any_of(applicable_moments(table_, *key), counts)) return true;
  }
  return false;
}

}  // namespace capstan::ap::legacy
