#include "core/storage/table.h"

#include <algorithm>

#include "core/util/check.h"
#include "core/util/sliced_task.h"

namespace capstan {

namespace {

constexpr std::size_t kTableRowWork = 256;
constexpr std::size_t kPreparedRowsMax = 4096;

// For a job of core/util/sliced_task.h, which may be suspended here.
void count_row_access(std::size_t bytes) { SlicedTask::count_work(1 + bytes / 1024); }

// Walks one range of active and frozen as one ordered list; where both have a key, active wins.
// `Iterator` runs up or down, and `before` says which of two keys it meets first.
template <class Iterator, class Before>
class Overlay {
 public:
  struct Side {
    Iterator at, end;
    bool done() const { return at == end; }
  };
  Overlay(Side active, Side frozen, Before before)
      : active_(active), frozen_(frozen), before_(before) {}

  bool done() const { return active_.done() && frozen_.done(); }
  ByteView key() const { return front().at->first; }
  const Memtable::Row& row() const { return *front().at->second; }
  void next() {
    const bool both = !active_.done() && !frozen_.done() && active_.at->first == frozen_.at->first;
    if (both) {
      ++active_.at;
      ++frozen_.at;
    } else {
      ++(&front() == &active_ ? active_ : frozen_).at;
    }
  }

 private:
  const Side& front() const {
    if (active_.done()) return frozen_;
    if (frozen_.done()) return active_;
    const ByteView ours = active_.at->first, theirs = frozen_.at->first;
    return before_(theirs, ours) ? frozen_ : active_;
  }
  Side active_, frozen_;
  Before before_;
};

// Lays what is in memory over what the base says; both come in the order of `before`.
template <class Walk, class Before>
class Merge {
 public:
  Merge(Walk& memory, Before before, const Visitor& visit, ErasedRun& erased, std::uint64_t& work)
      : memory_(memory), before_(before), visit_(visit), erased_(erased), work_(work) {}

  // The next row of the base. False: the visitor has had enough.
  bool row(ByteView key, ByteView value) {
    work_ += kTableRowWork + key.size() + value.size();
    while (!memory_.done() && before_(memory_.key(), key)) {
      if (!show_memory()) return false;
    }
    if (!memory_.done() && memory_.key() == key) return show_memory();
    erased_.end();
    return more_ = visit_(key, value);
  }
  // The base has no more.
  void finish() {
    while (more_ && !memory_.done()) show_memory();
  }

 private:
  bool show_memory() {
    const Memtable::Row& row = memory_.row();
    work_ += kTableRowWork + row.key.size() + (row.erased ? 0 : row.size);
    if (!row.erased) erased_.end();
    more_ = row.erased ? erased_.extend(row.key) : visit_(row.key, row.value());
    memory_.next();
    return more_;
  }
  Walk& memory_;
  Before before_;
  const Visitor& visit_;
  ErasedRun& erased_;
  std::uint64_t& work_;
  bool more_ = true;
};

}  // namespace

void Table::begin_change() {
  CAPSTAN_ASSERT(task_ == nullptr || !task_->suspended());
  ++changes_;
}

// A request that is dropped is repeated by the next reader.
void Table::request_index(ByteView name) const {
  constexpr std::size_t kRequestsMax = 256;
  if (index_requests_.size() < kRequestsMax) index_requests_.emplace(name);
}

void Table::put(Space space, ByteView key, ByteView value) {
  count_row_access(key.size() + value.size());
  begin_change();
  if (ErasedRanges& erased = erased_in(space); !erased.empty()) erased.exclude(key);
  if (space == Space::kCell && !tombstones_.empty()) tombstones_.exclude(key);
  active_->set(space, key, value);
  if (space != Space::kNow) return;
  active_->has_savepoint() ? key_index_.erase(key) : key_index_.store(key, value);
}
void Table::erase(Space space, ByteView key) {
  count_row_access(key.size());
  begin_change();
  active_->set(space, key, std::nullopt);
  if (space == Space::kNow) key_index_.erase(key);
}

std::optional<ByteView> Table::find_cached(Space space, ByteView key) const {
  if (space != Space::kNow) return std::nullopt;
  const std::optional<ByteView> value = key_index_.find(key);
  if (value) work_ += kTableRowWork + key.size() + value->size();
  return value;
}

const Memtable::Row* Table::find(Space space, ByteView key) const {
  work_ += kTableRowWork + key.size();
  const Memtable::Row* const row = active_->find(space, key);
  return row != nullptr || frozen_ == nullptr ? row : frozen_->find(space, key);
}

std::optional<std::string> Table::get(Space space, ByteView key) const {
  std::optional<std::string> found;
  show(space, key, [&found](ByteView value) { found = value; });
  count_row_access(key.size() + (found ? found->size() : 0));
  return found;
}

PageLoad Table::load(Space space, ByteView key, Lookup lookup) const {
  if (lookup == Lookup::kExact &&
      ((space == Space::kNow && key_index_.find(key)) || active_->find(space, key) != nullptr ||
       (frozen_ != nullptr && frozen_->find(space, key) != nullptr))) {
    return nullptr;
  }
  return base_.load(space, key, lookup);
}

void Table::load_all(Space space, std::span<const ByteView> keys) const {
  for (const ByteView key : keys) {
    if (!key.empty()) load(space, key);
  }
}

// Each access to a cold backend can wait for the disk, so a slice holds fewer of them. The request
// limits do not count this, because replicas differ in what they have in memory.
void Table::count_backend_access() const {
  constexpr std::size_t kColdAccessesPerSlice = 64;
  if (!is_cold()) return;
  const SlicedTask::Pin pin;
  SlicedTask::count_work(SlicedTask::kSliceWork / kColdAccessesPerSlice);
}

std::optional<std::string> Table::get_from_base(Space space, ByteView key) const {
  // The frozen memtable hides every row that a running checkpoint changes.
  const bool remembers = recent_reads_ && (space == Space::kCell || space == Space::kTally);
  if (const RecentReads::Value* known = remembers ? recent_reads_->find(space, key) : nullptr) {
    work_ += *known ? (*known)->size() : 0;
    return *known;
  }
  count_backend_access();
  Result<std::optional<std::string>> found = base_.get(space, key);
  if (found && remembers) recent_reads_->add(space, key, *found);
  if (found && *found) {
    work_ += (*found)->size();
    if (space == Space::kNow) key_index_.store(key, **found);
  }
  if (found) return *std::move(found);
  failed(found.error());
  return std::nullopt;
}

namespace {

Memtable::Index::const_iterator first_from(const Memtable::Index& rows, ByteView key) {
  return rows.lower_bound(key);
}
Memtable::Run::const_iterator first_from(const Memtable::Run& rows, ByteView key) {
  return std::ranges::lower_bound(rows, key, {}, &Memtable::Run::value_type::first);
}

}  // namespace

template <class Rows>
void Table::scan_over(const Rows& active, const Rows& frozen, Space space, ByteView from,
                      ByteView to, const Visitor& visit, ErasedRun& erased) const {
  using Up = Overlay<typename Rows::const_iterator, std::less<ByteView>>;
  const auto side = [&](const Rows& rows) {
    return
        typename Up::Side{first_from(rows, from), to.empty() ? rows.end() : first_from(rows, to)};
  };
  Up memory(side(active), side(frozen), std::less<ByteView>());
  Merge merge(memory, std::less<ByteView>(), visit, erased, work_);
  const Status scanned = base_.scan(
      space, from, to, [&](ByteView key, ByteView value) { return merge.row(key, value); });
  if (!scanned) return failed(scanned.error());
  merge.finish();
}

template <class Rows>
void Table::scan_back_over(const Rows& active, const Rows& frozen, Space space, ByteView from,
                           ByteView to, const Visitor& visit, ErasedRun& erased) const {
  using Down = Overlay<typename Rows::const_reverse_iterator, std::greater<ByteView>>;
  const auto side = [&](const Rows& rows) {
    const auto end = to.empty() ? rows.end() : first_from(rows, to);
    return typename Down::Side{std::make_reverse_iterator(end),
                               std::make_reverse_iterator(first_from(rows, from))};
  };
  Down memory(side(active), side(frozen), std::greater<ByteView>());
  Merge merge(memory, std::greater<ByteView>(), visit, erased, work_);
  const Status scanned = base_.scan_back(
      space, from, to, [&](ByteView key, ByteView value) { return merge.row(key, value); });
  if (!scanned) return failed(scanned.error());
  merge.finish();
}

namespace {

const Memtable kNoRows;

}  // namespace

void Table::scan(Space space, ByteView from, ByteView to, const Visitor& visit) const {
  scan_in_slices(space, from, to, false, visit);
}

void Table::scan_back(Space space, ByteView from, ByteView to, const Visitor& visit) const {
  scan_in_slices(space, from, to, true, visit);
}

// A pass over the base holds its lock and a transaction, so a job is suspended only between passes.
void Table::scan_in_slices(Space space, ByteView from, ByteView to, bool backwards,
                           const Visitor& visit) const {
  if (!SlicedTask::can_suspend()) return scan_range(space, from, to, backwards, visit);
  while (!Memtable::comes_in_order(space) && !prepare_scan(space)) {
    SlicedTask::count_work(kPreparedRowsMax);
  }
  std::optional<std::string> last;  // the row at which a pass has stopped
  const Visitor counted = [&](ByteView key, ByteView value) {
    count_row_access(key.size() + value.size());
    if (!visit(key, value)) return false;
    if (SlicedTask::is_slice_over()) last = key;
    return !last;
  };
  for (std::string bound;;) {
    {
      const SlicedTask::Pin pin;
      scan_range(space, from, to, backwards, counted);
    }
    SlicedTask::count_work();
    if (!last || (backwards && last->empty())) return;
    bound = *std::exchange(last, std::nullopt);
    if (!backwards) bound += '\0';
    (backwards ? to : from) = bound;
  }
}

// Each pass ends at a range that is known to be erased, and the next pass begins beyond it.
void Table::scan_range(Space space, ByteView from, ByteView to, bool backwards,
                       const Visitor& visit) const {
  const Memtable& frozen = frozen_ == nullptr ? kNoRows : *frozen_;
  // An amendment adds rows to Space::kMeta without put(), so that space keeps no ranges.
  ErasedRanges unkept;
  ErasedRun erased(space == Space::kMeta ? unkept : erased_in(space));
  const auto pass = [&](const auto& newer, const auto& older) {
    if (backwards) return scan_back_over(newer, older, space, from, to, visit, erased);
    scan_over(newer, older, space, from, to, visit, erased);
  };
  count_backend_access();
  std::optional<ErasedRanges::Range> skipped;
  while (to.empty() || from < to) {
    if (Memtable::comes_in_order(space)) {
      pass(active_->run(), frozen.run());
    } else {
      pass(active_->index(space), frozen.index(space));
    }
    skipped = erased.take_known_range();
    if (!skipped) break;
    if (backwards) {
      to = skipped->from;
    } else {
      from = skipped->to;
    }
  }
  erased.end();
}

bool Table::prepare_scan(Space space) const {
  return (frozen_ == nullptr || frozen_->sort_some(space, kPreparedRowsMax)) &&
         active_->sort_some(space, kPreparedRowsMax);
}

void Table::scan_live_cells(ByteView from, ByteView to, bool (*is_tombstone)(ByteView),
                            const Visitor& visit) const {
  constexpr std::size_t kRunMin = 8;  // stepping over this many rows costs about as much as a jump
  ErasedRanges::Range run;
  std::size_t length = 0;
  const auto end_run = [&] {
    if (std::exchange(length, 0) >= kRunMin && !has_savepoint_) tombstones_.add(run);
  };
  for (std::string start(from); to.empty() || start < to;) {
    std::optional<ErasedRanges::Range> known;
    scan(Space::kCell, start, to, [&](ByteView key, ByteView value) {
      if (!is_tombstone(value)) {
        end_run();
        return visit(key, value);
      }
      if (length++ == 0) run.from = key;
      if (length >= kRunMin) run.to.assign(key).push_back('\0');
      if (length % kRunMin == 0) known = tombstones_.find(key);
      return !known;
    });
    if (!known) break;
    start = run.to = std::move(known->to);
  }
  end_run();
}

void Table::roll_back() {
  begin_change();
  has_savepoint_ = false;
  active_->each_erased_since_savepoint(
      [this](const Memtable::Row& row) { erased_in(row.space).exclude(row.key); });
  active_->roll_back();
  // A scan between two slices may have passed rows that are restored now.
  if (SlicedTask::has_resumed()) erased_ = {};
}

Table::Frozen Table::freeze() {
  begin_change();
  CAPSTAN_ASSERT(frozen_ == nullptr);
  frozen_ = std::exchange(active_, parts_.take());
  return frozen_;
}

void Table::thaw_done() {
  begin_change();
  if (recent_reads_) recent_reads_->clear();
  CAPSTAN_ASSERT(frozen_ != nullptr);
  frozen_ = nullptr;
  erased_ = {};
  if (active_->bytes() > 0) return;
  // A quiet time: no memory is kept for the next part.
  parts_ = {};
  key_index_.clear();
  active_ = parts_.take();
}

void Table::reset() {
  begin_change();
  if (recent_reads_) recent_reads_->clear();
  key_index_.clear();
  active_ = parts_.take();
  frozen_ = nullptr;
  erased_ = {};
  tombstones_.clear();
}

void Table::failed(const Error& error) const {
  CAPSTAN_ASSERT(base_failed_ != nullptr);
  base_failed_(error);
}

}  // namespace capstan
