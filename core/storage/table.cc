#include "core/storage/table.h"

#include <algorithm>

#include "core/storage/memtable_index.h"
#include "core/util/check.h"
#include "core/util/sliced_task.h"

namespace capstan {

namespace {

constexpr std::size_t kTableRowWork = 256;
constexpr std::size_t kPreparedRowsMax = 4096;

// For a job of core/util/sliced_task.h, which may be suspended here.
void count_row_access(std::size_t bytes) { SlicedTask::count_work(1 + bytes / 1024); }

// One pass of a scan. For each key, the active memtable overrides the frozen one, and both override
// the base.
class ScanPass {
 public:
  struct Memory {
    MemtableCursor active, frozen;
  };

  ScanPass(const Memory& memory, bool backwards, const Visitor& visit, ErasedRun& erased,
           std::uint64_t& work)
      : memory_(memory), backwards_(backwards), visit_(visit), erased_(erased), work_(work) {
    select();
  }

  // The next row of the base. False: the visitor has had enough.
  bool row(ByteView key, ByteView value) {
    work_ += kTableRowWork + key.size() + value.size();
    while (next_->row() != nullptr) {
      const int order = compare(next_->row()->key, key);
      if (order > 0) break;
      if (!show_memory() || order == 0) return more_;
    }
    erased_.end();
    return more_ = visit_(key, value);
  }
  // The base has no more.
  void finish() {
    while (more_ && next_->row() != nullptr) show_memory();
  }

 private:
  int compare(ByteView a, ByteView b) const { return backwards_ ? b.compare(a) : a.compare(b); }

  void select() {
    auto& [active, frozen] = memory_;
    next_ = &active;
    if (frozen.row() == nullptr) return;
    const int order = active.row() == nullptr ? 1 : compare(active.row()->key, frozen.row()->key);
    if (order == 0) frozen.next();
    if (order > 0) next_ = &frozen;
  }

  bool show_memory() {
    const Memtable::Row& row = *next_->row();
    work_ += kTableRowWork + row.key.size() + (row.erased ? 0 : row.size);
    if (!row.erased) erased_.end();
    more_ = row.erased ? erased_.extend(row.key) : visit_(row.key, row.value());
    if (!more_) return false;
    next_->next();
    select();
    return true;
  }

  Memory memory_;
  MemtableCursor* next_ = nullptr;  // the one whose row comes first
  const bool backwards_;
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

void Table::put(Space space, const HashedKey& key, ByteView value) {
  count_row_access(key.size() + value.size());
  begin_change();
  if (ErasedRanges& erased = erased_in(space); !erased.empty()) erased.exclude(key);
  if (space == Space::kCell && !tombstones_.empty()) tombstones_.exclude(key);
  active_->set(space, key, value);
  cache(space, key, value);
}
void Table::erase(Space space, const HashedKey& key) {
  count_row_access(key.size());
  begin_change();
  active_->set(space, key, std::nullopt);
  cache(space, key, std::nullopt);
}

const std::optional<std::string>& Table::load_total(char letter) const {
  return totals_[static_cast<std::size_t>(letter - 'a')].emplace(get(Space::kTally, ByteView(&letter, 1)));
}

void Table::cache(Space space, const HashedKey& key, std::optional<ByteView> value) const {
  if (space == Space::kTally && key.size() == 1 && key[0] >= 'a' && key[0] <= 'z') {
    totals_[static_cast<std::size_t>(key[0] - 'a')].reset();
  }
  if (space != Space::kNow) return;
  value && value->empty() ? key_index_.erase(key) : key_index_.store(key, value.value_or(""));
}

[[gnu::flatten]] std::optional<ByteView> Table::find_cached(Space space, const HashedKey& key) const {
  if (space != Space::kNow) return std::nullopt;
  active_->prefetch_slot(space, key);  // for a miss, or for the write that often follows
  const std::optional<ByteView> value = key_index_.find(key);
  if (value) work_ += kTableRowWork + key.size() + value->size();
  return value;
}

const Memtable::Row* Table::find(Space space, const HashedKey& key) const {
  work_ += kTableRowWork + key.size();
  const Memtable::Row* const row = active_->find(space, key);
  return row != nullptr || frozen_ == nullptr ? row : frozen_->find(space, key);
}

std::optional<std::string> Table::get(Space space, const HashedKey& key) const {
  std::optional<std::string> found;
  if (const std::optional<ByteView> cached = find_cached(space, key)) {
    if (!cached->empty()) found.emplace(*cached);
  } else if (const Memtable::Row* row = find(space, key); row == nullptr) {
    found = get_from_base(space, key);
  } else if (!row->erased) {
    work_ += found.emplace(row->value()).size();
  }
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

std::optional<std::string> Table::get_from_base(Space space, const HashedKey& key) const {
  // The frozen memtable hides every row that a running checkpoint changes.
  std::optional<RecentReads::RowId> row;
  if (recent_reads_ && (space == Space::kCell || space == Space::kTally)) row.emplace(space, key);
  if (RecentReads::Value known; row && recent_reads_->find(*row, known)) {
    work_ += known ? known->size() : 0;
    return known;
  }
  count_backend_access();
  Result<std::optional<std::string>> found = base_.get(space, key);
  if (found && row) recent_reads_->add(*row, *found);
  if (found && *found) work_ += (*found)->size();
  if (found) cache(space, key, *found);
  if (found) return *std::move(found);
  failed(found.error());
  return std::nullopt;
}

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
  while (!Memtable::comes_in_order(space) && !prepare_scan(space, from, to)) {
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
  // An amendment adds rows to Space::kMeta without put(), so that space keeps no ranges.
  ErasedRanges unkept;
  ErasedRun erased(space == Space::kMeta ? unkept : erased_in(space));
  count_backend_access();
  std::optional<ErasedRanges::Range> skipped = erased.begin(backwards ? to : from, backwards);
  do {
    if (skipped && backwards) {
      if (skipped->from.empty()) break;
      to = skipped->from;
    } else if (skipped) {
      from = skipped->to;
    }
    if (!to.empty() && from >= to) break;
    ScanPass pass({{active_.get(), space, from, to, backwards},
                   {frozen_.get(), space, from, to, backwards}},
                  backwards, visit, erased, work_);
    const Visitor merge = [&pass](ByteView key, ByteView value) { return pass.row(key, value); };
    const Status scanned =
        backwards ? base_.scan_back(space, from, to, merge) : base_.scan(space, from, to, merge);
    if (!scanned) return failed(scanned.error());
    pass.finish();
    skipped = erased.take_known_range();
  } while (skipped);
  erased.end();
}

bool Table::prepare_scan(Space space, ByteView from, ByteView to) const {
  return (frozen_ == nullptr || frozen_->sort_some(space, kPreparedRowsMax, from, to)) &&
         active_->sort_some(space, kPreparedRowsMax, from, to);
}

void Table::scan_live_cells(ByteView from, ByteView to, bool (*is_tombstone)(ByteView),
                            const Visitor& visit) const {
  constexpr std::size_t kRunMin = 8;  // stepping over this many rows costs about as much as a jump
  ErasedRanges::Range run;
  std::size_t length = 0;
  const auto end_run = [&] {
    if (std::exchange(length, 0) >= kRunMin && !has_savepoint_) tombstones_.add(run);
  };
  // The first run begins at `from`, so that the next scan from there jumps at once.
  std::optional<ErasedRanges::Range> skipped = tombstones_.find(from);
  bool is_first_run = true;
  for (std::string start = skipped ? std::move(skipped->to) : std::string(from);
       to.empty() || start < to;) {
    std::optional<ErasedRanges::Range> known;
    scan(Space::kCell, start, to, [&](ByteView key, ByteView value) {
      if (!is_tombstone(value)) {
        end_run();
        is_first_run = false;
        return visit(key, value);
      }
      if (length++ == 0) run.from = is_first_run ? from : key;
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
  summaries_.clear();
  totals_ = {};
  has_savepoint_ = false;
  active_->each_changed_since_savepoint([this](const Memtable::Row& row) {
    if (row.erased) erased_in(row.space).exclude(row.key);
    if (row.space == Space::kNow) key_index_.erase(row.key);
  });
  active_->roll_back();
  // A scan between two slices may have passed rows that are restored now.
  if (!SlicedTask::has_resumed()) return;
  erased_ = {};
  tombstones_.clear();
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
  totals_ = {};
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
  summaries_.clear();
  totals_ = {};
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
