// The table: what the WAL holds and the base does not yet, in memory and in order. State machines
// read and write here and nowhere else; reads fall through to the base.
//
//     put/erase ─► active ─freeze()─► frozen ─checkpoint on the keeper─► base
//     get/scan  ◄─ active, then frozen, then base: the newest answer wins, an erase is an answer
//
// One thread uses it. The frozen part is immutable and shared with the keeper until thaw_done().
//
// An access may suspend a job of core/util/sliced_task.h, except within the visitor of a scan. The
// table can be read meanwhile, but no other code may change it or call thaw_done().
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>

#include "core/storage/base.h"
#include "core/storage/erased_ranges.h"
#include "core/storage/memtable.h"
#include "core/storage/recent_reads.h"
#include "core/storage/row_cache.h"

namespace capstan {

class SlicedTask;     // core/util/sliced_task.h
class TableSnapshot;  // core/storage/table_snapshot.h

class Table {
 public:
  using Frozen = std::shared_ptr<const ChangeSource>;  // Base::commit takes it

  // An I/O or checksum error of the base is not an answer: it goes to `base_failed`, which stops
  // the process (node: exit 74; simulator: fault). Without one it is an assertion.
  explicit Table(const Base& base, std::function<void(const Error&)> base_failed = {})
      : base_(base), base_failed_(std::move(base_failed)) {}

  // Caches the rows of Space::kNow, which every CP read and write looks up, and the absence of
  // such rows. Only checkpoints and snapshots may change that space in the base.
  void cache_key_index(std::size_t bytes_max) { key_index_ = RowCache(bytes_max); }

  // Remembers recent reads of Space::kCell and Space::kTally, under the same condition.
  void cache_recent_reads() { recent_reads_.emplace(); }
  // Asserts from now on that the table does not change while a job of `task` is suspended.
  void guard(const SlicedTask& task) { task_ = &task; }

  void put(Space space, const HashedKey& key, ByteView value);
  void erase(Space space, const HashedKey& key);

  std::optional<std::string> get(Space space, const HashedKey& key) const;
  // The same without a copy: shows the value, if there is one. The table must not be changed by the
  // visitor.
  template <class Show>
  void show(Space space, const HashedKey& key, const Show& show) const {
    if (const std::optional<ByteView> cached = find_cached(space, key)) {
      // A read by the visitor can change the cache.
      if (!cached->empty()) show(ByteView(std::string(*cached)));
    } else if (const Memtable::Row* row = find(space, key)) {
      work_ += row->erased ? 0 : row->size;
      if (!row->erased) show(row->value());
    } else if (const std::optional<std::string> value = get_from_base(space, key)) {
      show(ByteView(*value));
    }
  }
  // A row of Space::kTally whose name is one lower-case letter describes the whole store, and most
  // commands read several. cache_recent_reads() keeps them. The result is valid until a change.
  const std::optional<std::string>& total(char letter) const {
    const auto& known = totals_.at(static_cast<std::size_t>(letter - 'a'));
    return known && recent_reads_ ? *known : load_total(letter);
  }
  // Of Memtable::expect().
  void expect(Space space, std::span<const ByteView> keys) const {
    if (space == Space::kNow) {
      for (const ByteView key : keys) key_index_.prefetch(key);
    }
    active_->expect(space, keys);
    if (frozen_ != nullptr) frozen_->expect(space, keys);
    if (is_cold()) load_all(space, keys);
  }
  // See Base. A row that the table holds needs no load.
  bool is_cold() const { return base_.is_cold(); }
  PageLoad load(Space space, ByteView key, Lookup lookup = Lookup::kExact) const;
  // [from, to) ascending; `to` empty: to the end of the space. The table must not be changed by the
  // visitor.
  void scan(Space space, ByteView from, ByteView to, const Visitor& visit) const;
  void scan_back(Space space, ByteView from, ByteView to, const Visitor& visit) const;
  // A scan of Space::kCell without its tombstones. It jumps over the runs of tombstones that
  // earlier scans have passed, so `is_tombstone` must be the same function in every call.
  void scan_live_cells(ByteView from, ByteView to, bool (*is_tombstone)(ByteView value),
                       const Visitor& visit) const;
  // A scan first sorts the rows that were written to its space since the last one. This does a
  // bounded part of that work, and returns whether none is left.
  bool prepare_scan(Space space, ByteView from = {}, ByteView to = {}) const;

  // See Memtable. The savepoint must end before freeze(), snapshot() or reset().
  void set_savepoint() {
    active_->set_savepoint();
    has_savepoint_ = true;
  }
  void release_savepoint() {
    active_->release_savepoint();
    has_savepoint_ = false;
  }
  void roll_back();

  // The bytes of all reads so far, plus a fixed cost for each row, deleted rows included.
  std::uint64_t work() const { return work_; }
  // Counts a computation that takes as long as reading so many bytes.
  void add_work(std::uint64_t bytes) const { work_ += bytes; }

  // Grows with every change, so a reader can tell whether a row that it has decoded is current.
  std::uint64_t changes() const { return changes_; }

  // A reader cannot write an index, so it leaves the name of the rows that need one.
  void request_index(ByteView name) const;
  std::set<std::string> take_index_requests() { return std::exchange(index_requests_, {}); }
  // Values that readers have computed from the names of a collection's elements. The writer of an
  // element erases its collection's value, and roll_back() and reset() discard all.
  RowCache& summaries() const { return summaries_; }

  // The current rows, without a checkpoint. The snapshot must not outlive the base.
  Result<std::unique_ptr<TableSnapshot>> snapshot();

  // Hands out the active part and starts a new one; constant time. Not while one is out.
  Frozen freeze();
  bool freezing() const { return frozen_ != nullptr; }
  // The base now holds the frozen part.
  void thaw_done();
  // Everything in memory is void: a snapshot was installed under us.
  void reset();

  std::size_t bytes() const { return active_->bytes(); }  // that the active part takes

 private:
  void begin_change();
  const std::optional<std::string>& load_total(char letter) const;
  void load_all(Space space, std::span<const ByteView> keys) const;
  void count_backend_access() const;
  std::optional<ByteView> find_cached(Space space, const HashedKey& key) const;
  void cache(Space space, const HashedKey& key, std::optional<ByteView> value) const;
  const Memtable::Row* find(Space space, const HashedKey& key) const;
  std::optional<std::string> get_from_base(Space space, const HashedKey& key) const;
  void failed(const Error& error) const;
  void scan_in_slices(Space space, ByteView from, ByteView to, bool backwards,
                      const Visitor& visit) const;
  void scan_range(Space space, ByteView from, ByteView to, bool backwards,
                  const Visitor& visit) const;
  ErasedRanges& erased_in(Space space) const { return erased_[static_cast<std::size_t>(space)]; }

  const Base& base_;
  MemtableReuse parts_;
  std::shared_ptr<Memtable> active_ = parts_.take();
  std::shared_ptr<const Memtable> frozen_;
  std::function<void(const Error&)> base_failed_;
  mutable RowCache key_index_;  // an empty value stands for an absent row
  mutable std::optional<RecentReads> recent_reads_;
  mutable std::array<std::optional<std::optional<std::string>>, 'z' - 'a' + 1> totals_;
  mutable std::set<std::string> index_requests_;
  mutable RowCache summaries_{std::size_t{256} << 10};
  const SlicedTask* task_ = nullptr;
  std::uint64_t changes_ = 0;
  mutable std::uint64_t work_ = 0;
  mutable std::array<ErasedRanges, static_cast<std::size_t>(Space::kCount)> erased_;
  mutable ErasedRanges tombstones_;  // holds no range that roll_back() could make wrong
  bool has_savepoint_ = false;
};

}  // namespace capstan
