#include "core/storage/write_plan.h"

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "core/storage/space_cursor.h"

namespace capstan::lmdb {
namespace {

bool is_small_put(const ChangeRef& change) {
  return change.value && record_bytes(change.key, *change.value) <= kRunRecordBytesMax;
}

class WritePlanner {
 public:
  WritePlanner(const TxnReader& reader, Space space, std::span<const ChangeRef> changes,
               const RunPolicy& policy)
      : reader_(reader),
        space_(space),
        changes_(changes),
        policy_(policy),
        plan_{.destinations = std::vector(changes.size(), kTree)} {}

  Result<WritePlan> plan() && {
    if (policy_.tombstones && space_ != Space::kHistory) plan_deletes();
    plan_puts();
    if (error_ != 0) return failed("get", error_);
    return std::move(plan_);
  }

 private:
  using enum WritePlan::Destination;
  using Positions = std::vector<std::size_t>;  // in changes_

  bool found(int code) {
    if (code != 0 && code != MDB_NOTFOUND) error_ = code;
    return code == 0;
  }
  bool is_cheap(std::uint64_t pages) const {
    return pages * kAssumedPageBytes <= policy_.tree_bytes_min;
  }

  // Whether no row is left between the first and the last of these deletes.
  bool are_adjacent(SpaceCursor& cursor, std::span<const std::size_t> deletes) {
    int code = cursor.seek(Way::kUp, changes_[deletes.front()].key);
    for (const std::size_t at : deletes) {
      const ByteView key = changes_[at].key;
      for (; found(code) && cursor.key() <= key; code = cursor.next()) {
        if (!cursor.at_tombstone() && cursor.key() != key) return false;
      }
    }
    return true;
  }

  // A test seeks in every run, so it covers a group of deletes.
  Positions scattered_deletes() {
    constexpr std::size_t kGroup = 32;
    Positions all, scattered;
    for (std::size_t at = 0; at < changes_.size(); ++at) {
      if (!changes_[at].value && changes_[at].key.size() <= kPrefix) all.push_back(at);
    }
    if (is_cheap(all.size())) return {};
    SpaceCursor cursor(reader_, space_);
    for (std::size_t first = 0; first < all.size() && error_ == 0; first += kGroup) {
      const auto group = std::span(all).subspan(first, std::min(kGroup, all.size() - first));
      if (are_adjacent(cursor, group)) continue;
      scattered.insert(scattered.end(), group.begin(), group.end());
    }
    return scattered;
  }

  void plan_deletes() {
    const Positions deletes = scattered_deletes();
    std::unordered_set<std::uintptr_t> pages;  // that hold the old rows, until they are too many
    std::uint64_t shadowed = 0;
    for (std::size_t i = 0; i < deletes.size() && error_ == 0; ++i) {
      if (i + kDiskReadDistance < deletes.size()) {
        read_old_row(reader_, changes_[deletes[i + kDiskReadDistance]]);
      }
      const ByteView key = changes_[deletes[i]].key;
      ByteView old;
      if (!found(reader_.find(space_, key, old))) {
        plan_.destinations[deletes[i]] = kNowhere;
      } else if (old.size() <= kAssumedPageBytes) {
        plan_.destinations[deletes[i]] = kRun;
        shadowed += 2 * key.size() + old.size();
        if (is_cheap(pages.size())) pages.insert(page_of(old.data()));
      }
    }
    if (is_cheap(pages.size())) {
      std::ranges::replace(plan_.destinations, kRun, kTree);
    } else {
      plan_.shadowed_bytes += shadowed;
    }
  }

  // Samples the puts. One dirties another page if the previous change to the tree lies on a
  // different page, or if a run holds its key.
  void plan_puts() {
    constexpr std::size_t kSamples = 256;
    std::uint64_t puts = 0, bytes = 0;
    for (const ChangeRef& change : changes_) {
      if (!is_small_put(change)) continue;
      ++puts;
      bytes += change.key.size() + change.value->size();
    }
    if (is_cheap(puts)) return;
    Cursor cursor(reader_.txn(), reader_.tree(space_));
    if (!found(cursor.opened())) return;
    const auto page_for = [&](const StoredKey& key) {
      return found(cursor.seek(key.view())) ? page_of(cursor.key().data()) : 0;
    };
    const std::size_t stride = changes_.size() / kSamples + 1;
    for (std::size_t i = 1; i < changes_.size(); i += stride) read_old_row(reader_, changes_[i]);
    std::uint64_t pages = 0, shadowed = 0;
    for (std::size_t i = 1; i < changes_.size() && error_ == 0; i += stride) {
      if (!is_small_put(changes_[i])) continue;
      std::size_t before = i - 1;
      while (before > 0 && plan_.destinations[before] != kTree) --before;
      const StoredKey previous(changes_[before].key, reader_.layout().salt);
      const StoredKey key(changes_[i].key, reader_.layout().salt);
      ByteView old;
      const bool in_run = found(reader_.find_in_runs(space_, key.view(), old));
      if (in_run || page_for(previous) != page_for(key)) pages += stride;
      if (found(reader_.find(space_, key.view(), old))) {
        shadowed += (key.view().size() + old.size()) * stride;
      }
    }
    // New keys add pages to the dirty ones, which replacing puts do not.
    if (is_cheap(pages) || pages * kAssumedPageBytes <= bytes + std::min(bytes, shadowed)) return;
    plan_.shadowed_bytes += shadowed;
    for (std::size_t i = 0; i < changes_.size(); ++i) {
      if (is_small_put(changes_[i])) plan_.destinations[i] = kRun;
    }
  }

  const TxnReader& reader_;
  const Space space_;
  const std::span<const ChangeRef> changes_;
  const RunPolicy& policy_;
  WritePlan plan_;
  int error_ = 0;
};

}  // namespace

Result<WritePlan> plan_write(const TxnReader& reader, Space space,
                             std::span<const ChangeRef> changes, const RunPolicy& policy) {
  return WritePlanner(reader, space, changes, policy).plan();
}

void read_old_row(const TxnReader& reader, const ChangeRef& change) {
  if (!reader.layout().exceeds_memory) return;
  const StoredKey key(change.key, reader.layout().salt);
  for (FileExtent pages : reader.missing_pages(change.space, key.view(), Lookup::kExact)) {
    pages.bytes = reader.layout().page_bytes;  // LMDB reads only the header of a large value
    reader.start_reading(pages);
  }
}

}  // namespace capstan::lmdb
