#include "cp/state/sweep_batch.h"

#include <algorithm>
#include <span>
#include <string>

#include "core/util/check.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

// Erases the tombstone of the delete at `place`, unless the key has changed since.
Status erase_tombstone(const BaseView& base, Place place, std::vector<Change>& changes) {
  const auto change = base.get(Space::kHistory, history_key(place));
  if (!change) return std::unexpected(change.error());
  CAPSTAN_ASSERT(change->has_value());
  const ByteView key = decode_change(**change).key;
  const auto tombstone = base.get(Space::kGone, key);
  if (!tombstone) return std::unexpected(tombstone.error());
  if (!*tombstone) return {};
  Reader in(**tombstone);
  if (read_tip(in).at == place) changes.push_back({Space::kGone, std::string(key), std::nullopt});
  return {};
}

// A compaction finds these rows only through the change at `place`, which is about to be erased.
Status add_earlier_changes(const BaseView& base, Place place, std::vector<Place>& rows) {
  while (place) {
    const auto change = base.get(Space::kHistory, history_key(place));
    if (!change) return std::unexpected(change.error());
    place = *change ? decode_change(**change).prev : Place();
    if (place) rows.push_back(place);
  }
  return {};
}

}  // namespace

Result<SweepBatch> SweepBatch::collect(const BaseView& base, Bounds bounds) {
  CAPSTAN_ASSERT(bounds.changes > 0 && bounds.bytes > 0);
  SweepBatch batch;
  std::size_t changes = 0, bytes = 0;
  std::vector<Place> chains;
  const auto visit = [&](ByteView key, ByteView row) {
    const Place place = read_history_key(key);
    if (place.revision > bounds.target.value) return false;
    if (changes + 2 * batch.deletes_.size() >= bounds.changes || bytes >= bounds.bytes) {
      batch.next_ = place;
      return false;
    }
    ++changes;
    bytes += row.size();
    const ChangeView change = decode_change(row);
    CAPSTAN_ASSERT(change.prev < place);
    if (bounds.is_of_redis && change.frees == Frees::kNothing) return true;
    if (change.prev && place.revision > bounds.swept.value) {
      batch.rows_.push_back(change.prev);
      if (bounds.is_of_redis && change.frees == Frees::kAllEarlier) chains.push_back(change.prev);
    }
    const bool is_obsolete =
        place.revision < bounds.target.value || Mutants::on(Mutant::kCompactionDropsNewestDelete);
    if (!change.head && is_obsolete) {
      batch.rows_.push_back(place);
      batch.deletes_.push_back(place);
    }
    return true;
  };
  const Status scanned = base.scan(Space::kHistory, history_key(bounds.from), visit);
  if (!scanned) return std::unexpected(scanned.error());
  for (const Place newest : chains) {
    const Status followed = add_earlier_changes(base, newest, batch.rows_);
    if (!followed) return std::unexpected(followed.error());
  }
  std::ranges::sort(batch.rows_);
  batch.rows_.erase(std::ranges::unique(batch.rows_).begin(), batch.rows_.end());
  if (Mutants::on(Mutant::kSweepDescends)) std::ranges::reverse(batch.rows_);
  return batch;
}

Result<std::vector<Change>> SweepBatch::erase(const BaseView& base, std::size_t from,
                                              std::size_t to) const {
  CAPSTAN_ASSERT(from <= to && to <= rows_.size());
  std::vector<Change> changes;
  for (const Place place : std::span(rows_).subspan(from, to - from)) {
    changes.push_back({Space::kHistory, history_key(place), std::nullopt});
    if (!std::ranges::binary_search(deletes_, place)) continue;
    const Status erased = erase_tombstone(base, place, changes);
    if (!erased) return std::unexpected(erased.error());
  }
  return changes;
}

}  // namespace capstan::cp
