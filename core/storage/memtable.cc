#include "core/storage/memtable.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "core/storage/memtable_index.h"
#include "core/util/check.h"
#include "core/util/sliced_task.h"

namespace capstan {

namespace {

constexpr std::size_t kBlockBytes = 256 * 1024;
constexpr std::size_t kAlign = alignof(Memtable::Row);
constexpr std::size_t kSlotsMin = 64;
// The hash table grows at a load of 2/3. Its successor is begun at 5/8, and takes three steps for
// each slot: two to clear its own slots, and one to copy.
constexpr std::size_t kGrowthStepsPerRow = 3 * 24 + 8;
// A row also takes a slot, and references while a checkpoint sorts it. That exceeds the size of a
// small row, such as a delete. The memory target has a reserve for the first rows.
constexpr std::size_t kRowOverheadBytes = 96, kRowsWithoutOverhead = 128 * 1024;

std::uint64_t hash_of(Space space, const HashedKey& key) {
  // The rows of one key in several spaces get neighbouring slots.
  return key.hash() + static_cast<std::uint64_t>(space);
}

// A pass over many rows prefetches this far ahead. The key of a row follows it in the arena.
constexpr std::size_t kRowsAhead = 16;
void prefetch_row(const Memtable::Row* row) {
  __builtin_prefetch(row);
  __builtin_prefetch(row + 1);
}

// The first eight bytes as a number that orders like the bytes.
std::uint64_t head_of(ByteView key) {
  std::uint64_t head = 0;
  std::memcpy(&head, key.data(), std::min(key.size(), sizeof head));
  return __builtin_bswap64(head);
}

}  // namespace

// Sorts distinct keys that agree in their first `depth` bytes. Comparing whole keys would miss the
// cache each time, so this sorts by eight bytes at once and then descends into the ties.
void sort_by_key(std::span<SortItem> items, std::size_t depth) {
  constexpr std::size_t kFewItems = 4, kDepthMax = 128;
  if (items.size() <= kFewItems || depth >= kDepthMax) {
    std::ranges::sort(items, {}, [](const SortItem& item) { return item.row->key; });
    return;
  }
  for (std::size_t i = 0; i < items.size(); ++i) {
    if (i + kRowsAhead < items.size()) prefetch_row(items[i + kRowsAhead].row);
    SortItem& item = items[i];
    item.head = depth < item.row->key.size() ? head_of(item.row->key.substr(depth)) : 0;
  }
  if (!std::ranges::is_sorted(items, {}, &SortItem::head)) {
    std::ranges::sort(items, {}, &SortItem::head);
  }
  for (std::size_t first = 0, end = 1; first < items.size(); first = end++) {
    while (end < items.size() && items[end].head == items[first].head) ++end;
    if (end - first > 1)
      sort_by_key(items.subspan(first, end - first), depth + sizeof(std::uint64_t));
  }
}

Memtable::Memtable() = default;
Memtable::~Memtable() = default;

// Aligned for a Row. A value beyond a quarter of a block gets memory of its own.
char* Memtable::allocate(std::size_t bytes) {
  bytes = (bytes + kAlign - 1) / kAlign * kAlign;
  bytes_ += bytes;
  if (bytes > kBlockBytes / 4) {
    large_.push_back(std::make_unique_for_overwrite<char[]>(bytes));
    return large_.back().get();
  }
  if (bytes > room_) {
    if (blocks_used_ == blocks_.size()) {
      const bool is_large = blocks_.size() * kBlockBytes >= kHugePageBytes;
      blocks_.emplace_back(is_large ? kHugePageBytes : kBlockBytes);
    }
    next_ = blocks_[blocks_used_].data();
    room_ = blocks_[blocks_used_++].size();
  }
  char* const at = next_;
  next_ += bytes;
  room_ -= bytes;
  return at;
}

void Memtable::clear() {
  last_found_ = nullptr;
  blocks_.resize(blocks_used_);
  large_.clear();
  blocks_used_ = room_ = bytes_ = 0;
  if (rows_.size() * 8 < slots_.size()) slots_ = HugeVector<Slot>();
  std::ranges::fill(slots_, Slot{});
  next_slots_ = HugeVector<Slot>();
  copied_ = 0;
  rows_.clear();
  run_.clear();
  indexes_ = {};
  savepoint_number_ = 0;
}

void Memtable::store(Row& row, std::optional<ByteView> value) {
  row.erased = !value;
  if (!value) return;
  if (value->size() > row.capacity) {
    // A row that grew once grows again: counters and ladders do so by a byte or two.
    // The head of an AP key grows by a few bytes with its first renewal.
    const std::size_t first_spare = row.space == Space::kNow && value->size() > 128 ? 16 : 0;
    const std::size_t spare = row.data == nullptr ? first_spare : value->size() / 4;
    row.capacity = static_cast<std::uint32_t>(value->size() + spare);
    row.data = allocate(row.capacity);
  }
  row.size = static_cast<std::uint32_t>(value->size());
  if (!value->empty()) std::memcpy(row.data, value->data(), value->size());
}

// Where it is, or where it would go.
std::size_t Memtable::slot_of(std::uint64_t hash, Space space, ByteView key) const {
  const std::size_t mask = slots_.size() - 1;
  for (std::size_t at = hash & mask;; at = (at + 1) & mask) {
    const Slot& slot = slots_[at];
    if (slot.row == nullptr) return at;
    if (slot.hash == hash && slot.row->space == space && slot.row->key == key) return at;
  }
}

void Memtable::prepare_growth(std::size_t steps) {
  const std::size_t size = std::max(kSlotsMin, slots_.size() * 2);
  const std::size_t cleared = std::min(steps, size - next_slots_.size());
  next_slots_.reserve(size);
  next_slots_.resize(next_slots_.size() + cleared);
  for (steps -= cleared; steps > 0 && copied_ < slots_.size(); --steps, ++copied_) {
    if (slots_[copied_].row != nullptr) place_in_next(slots_[copied_]);
  }
}

void Memtable::grow() {
  prepare_growth(SIZE_MAX);
  slots_ = std::exchange(next_slots_, {});
  copied_ = 0;
}

void Memtable::place_in_next(const Slot& slot) {
  const std::size_t mask = next_slots_.size() - 1;
  std::size_t at = slot.hash & mask;
  while (next_slots_[at].row != nullptr) at = (at + 1) & mask;
  next_slots_[at] = slot;
}

Memtable::Row* Memtable::new_row(Space space, ByteView key) {
  char* const memory = allocate(sizeof(Row) + key.size());
  std::memcpy(memory + sizeof(Row), key.data(), key.size());
  return new (memory) Row{.space = space,
                          .erased = false,
                          .saved_in = savepoint_number_,
                          .key = {memory + sizeof(Row), key.size()},
                          .data = nullptr,
                          .size = 0,
                          .capacity = 0};
}

void Memtable::set(Space space, const HashedKey& key, std::optional<ByteView> value) {
  if (comes_in_order(space)) {
    if (!run_.empty() && run_.back().first >= key) {
      const auto at = std::ranges::lower_bound(run_, key, {}, &Run::value_type::first);
      CAPSTAN_ASSERT(at->first == key);
      if (savepoint_) save_for_undo(*at->second, value);
      return store(*at->second, value);
    }
    CAPSTAN_ASSERT(value);
    Row* const row = new_row(space, key);
    store(*row, value);
    run_.emplace_back(row->key, row);
    return;
  }
  if (is_last_found(space, key)) {
    if (savepoint_) save_for_undo(*last_found_, value);
    return store(*last_found_, value);
  }
  if (rows_.size() * 3 >= slots_.size() * 2) grow();
  const std::uint64_t hash = hash_of(space, key);
  const std::size_t at = slot_of(hash, space, key);
  Slot& slot = slots_[at];
  if (slot.row == nullptr) {
    slot = {hash, new_row(space, key)};
    rows_.push_back(slot.row);
    if (rows_.size() > kRowsWithoutOverhead) bytes_ += kRowOverheadBytes;
    if (at < copied_) place_in_next(slot);
    if (rows_.size() * 8 >= slots_.size() * 5) prepare_growth(kGrowthStepsPerRow);
  } else if (savepoint_) {
    save_for_undo(*slot.row, value);
  }
  store(*slot.row, value);
}

const Memtable::Row* Memtable::find(Space space, const HashedKey& key) const {
  if (comes_in_order(space)) {
    if (run_.empty() || key < run_.front().first) return nullptr;
    // A key begins with its revision, and most revisions have one row.
    const std::uint64_t guess = head_of(key) - head_of(run_.front().first);
    if (guess < run_.size() && run_[guess].first == key) return run_[guess].second;
    if (key >= run_.back().first) return key == run_.back().first ? run_.back().second : nullptr;
    // Otherwise the search widens from the position that equally large revisions would give.
    const double revisions =
        1 + static_cast<double>(head_of(run_.back().first) - head_of(run_.front().first));
    const std::ptrdiff_t last = std::ssize(run_) - 1;
    const double share = std::min(static_cast<double>(guess) / revisions, 1.0);
    auto low = run_.begin() + static_cast<std::ptrdiff_t>(share * static_cast<double>(last));
    auto high = low;
    for (std::ptrdiff_t step = 1; key < low->first; step *= 8) {
      high = std::exchange(low, low - std::min(step, low - run_.begin()));
    }
    for (std::ptrdiff_t step = 1; high->first < key; step *= 8) {
      low = std::exchange(high, high + std::min(step, run_.end() - 1 - high));
    }
    const auto at = std::ranges::lower_bound(low, high, key, {}, &Run::value_type::first);
    return at->first == key ? at->second : nullptr;
  }
  if (slots_.empty()) return nullptr;
  if (is_last_found(space, key)) return last_found_;
  return last_found_ = slots_[slot_of(hash_of(space, key), space, key)].row;
}

void Memtable::prefetch_slot(Space space, const HashedKey& key) const {
  if (!slots_.empty()) __builtin_prefetch(&slots_[hash_of(space, key) & (slots_.size() - 1)]);
}

void Memtable::expect(Space space, std::span<const ByteView> keys) const {
  if (slots_.empty()) return;
  constexpr std::size_t kLine = 64;
  std::array<const Slot*, kExpectedMax> slots;
  CAPSTAN_ASSERT(keys.size() <= slots.size());
  for (std::size_t i = 0; i < keys.size(); ++i) {
    slots[i] = &slots_[hash_of(space, keys[i]) & (slots_.size() - 1)];
    __builtin_prefetch(slots[i]);
  }
  for (std::size_t i = 0; i < keys.size(); ++i) __builtin_prefetch(slots[i]->row);
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const Row* const row = slots[i]->row;
    if (row == nullptr) continue;
    for (std::size_t at = 0; at < std::min<std::size_t>(row->size, 6 * kLine); at += kLine) {
      __builtin_prefetch(row->data + at);
    }
  }
}

const MemtableIndex& Memtable::index(Space space, ByteView from, ByteView to) const {
  sort_some(space, SIZE_MAX, from, to);
  return *indexes_[static_cast<std::size_t>(space)];
}

bool Memtable::sort_some(Space space, std::size_t rows_max, ByteView from, ByteView to) const {
  std::unique_ptr<MemtableIndex>& index = indexes_[static_cast<std::size_t>(space)];
  if (index == nullptr) index = std::make_unique<MemtableIndex>(space);
  return index->update(rows_, from, to, rows_max);
}

void Memtable::each(const std::function<bool(const ChangeRef&)>& visit) const {
  std::array<std::vector<SortItem>, kSpaces> spaces;
  for (std::size_t i = 0; i < rows_.size(); ++i) {
    if (i + kRowsAhead < rows_.size()) prefetch_row(rows_[i + kRowsAhead]);
    spaces[static_cast<std::size_t>(rows_[i]->space)].push_back({0, rows_[i]});
  }
  const auto show = [&visit](const Row& row) {
    const auto value = row.erased ? std::nullopt : std::optional(row.value());
    return visit({row.space, row.key, value});
  };
  for (std::size_t space = 0; space < kSpaces; ++space) {
    if (comes_in_order(static_cast<Space>(space))) {
      if (!std::ranges::all_of(run_, [&](const auto& at) { return show(*at.second); })) return;
    }
    std::vector<SortItem>& items = spaces[space];
    sort_by_key(items, 0);
    for (std::size_t i = 0; i < items.size(); ++i) {
      if (i + kRowsAhead < items.size()) prefetch_row(items[i + kRowsAhead].row);
      if (!show(*items[i].row)) return;
    }
  }
}

void Memtable::list(std::vector<ChangeRef>& out) const {
  out.reserve(out.size() + rows_.size() + run_.size());
  const auto add = [&out](const Row& row) {
    out.push_back({row.space, row.key, row.erased ? std::nullopt : std::optional(row.value())});
  };
  for (const Row* row : rows_) add(*row);
  for (const auto& [key, row] : run_) add(*row);
}

void Memtable::pin_values() {
  for (Row* row : rows_) row->capacity = 0;
  for (const auto& [key, row] : run_) row->capacity = 0;
}

void Memtable::set_savepoint() {
  CAPSTAN_ASSERT(!savepoint_);
  if (++savepoint_number_ == 0) {
    for (Row* row : rows_) row->saved_in = 0;
    for (const auto& [key, row] : run_) row->saved_in = 0;
    savepoint_number_ = 1;
  }
  savepoint_ = {rows_.size(), run_.size(), large_.size(), blocks_used_, room_, bytes_, next_};
}

void Memtable::release_savepoint() {
  const bool large = undo_.capacity() * sizeof(Undo) + overwritten_.capacity() > kBlockBytes;
  savepoint_.reset();
  undo_.clear();
  overwritten_.clear();
  if (!large) return;
  std::vector<Undo>().swap(undo_);
  std::string().swap(overwritten_);
}

// Saves a value once per savepoint, so the undo log does not grow with rewrites of one row.
void Memtable::save_for_undo(Row& row, std::optional<ByteView> value) {
  if (row.saved_in == savepoint_number_) return;
  const bool in_place = value && value->size() <= row.capacity;
  const std::uint32_t overwritten = in_place && row.capacity > 0 ? row.size : 0;
  // After an erase, a later write may still overwrite the old bytes.
  if (value) row.saved_in = savepoint_number_;
  if (overwritten > 0) overwritten_.append(row.data, overwritten);
  undo_.push_back({&row, row.data, row.size, row.capacity, overwritten, row.erased});
}

void Memtable::remove_newest_row() {
  last_found_ = nullptr;
  const Row& row = *rows_.back();
  rows_.pop_back();
  if (copied_ > 0) next_slots_.clear();  // the successor starts over
  copied_ = 0;
  for (const std::unique_ptr<MemtableIndex>& index : indexes_) {
    if (index != nullptr) index->remove_newest(row, rows_.size());
  }
  // Linear probing allows no gap between a row and its home slot, so later rows move back.
  const std::size_t mask = slots_.size() - 1;
  std::size_t gap = slot_of(hash_of(row.space, row.key), row.space, row.key);
  for (std::size_t at = (gap + 1) & mask; slots_[at].row != nullptr; at = (at + 1) & mask) {
    if (((at - slots_[at].hash) & mask) < ((at - gap) & mask)) continue;
    slots_[gap] = slots_[at];
    gap = at;
  }
  slots_[gap] = {};
}

void Memtable::each_changed_since_savepoint(const std::function<void(const Row&)>& visit) const {
  CAPSTAN_ASSERT(savepoint_);
  for (const Undo& undo : undo_) {
    visit(*undo.row);
    SlicedTask::count_work();
  }
  for (const Row* row : std::span(rows_).subspan(savepoint_->rows)) {
    visit(*row);
    SlicedTask::count_work();
  }
}

void Memtable::roll_back() {
  CAPSTAN_ASSERT(savepoint_);
  const Savepoint saved = *savepoint_;
  std::size_t offset = overwritten_.size();
  for (; !undo_.empty(); undo_.pop_back()) {
    const Undo& undo = undo_.back();
    offset -= undo.overwritten;
    if (undo.overwritten > 0) overwritten_.copy(undo.data, undo.overwritten, offset);
    Row& row = *undo.row;
    row = {row.space, undo.erased, 0, row.key, undo.data, undo.size, undo.capacity};
    SlicedTask::count_work();
  }
  for (; rows_.size() > saved.rows; SlicedTask::count_work()) remove_newest_row();
  run_.resize(saved.run);
  large_.resize(saved.large);
  if (blocks_used_ > saved.blocks_used + 1) blocks_.resize(saved.blocks_used + 1);
  blocks_used_ = saved.blocks_used;
  room_ = saved.room;
  bytes_ = saved.bytes;
  next_ = saved.next;
  release_savepoint();
}

std::shared_ptr<Memtable> MemtableReuse::take() {
  std::unique_ptr<Memtable> part;
  {
    const std::scoped_lock lock(spare_->mutex);
    part = std::move(spare_->part);
  }
  if (part == nullptr) part = std::make_unique<Memtable>();
  return {part.release(), [spare = spare_](Memtable* done) {
            std::unique_ptr<Memtable> emptied(done);
            emptied->clear();
            const std::scoped_lock lock(spare->mutex);
            spare->part = std::move(emptied);
          }};
}

}  // namespace capstan
