#include "ap/replica/cell_store.h"

#include <algorithm>
#include <array>
#include <span>
#include <utility>

#include "ap/key/row_place.h"
#include "ap/replica/expiry_mark.h"
#include "ap/replica/moment.h"
#include "ap/replica/unstamped_deletes.h"
#include "ap/replica/user_rows.h"
#include "ap/wire/mutants.h"
#include "core/util/check.h"
#include "core/util/sliced_task.h"
#include "datatypes/databases.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

constexpr Stamp kSnapshotStamp{2};          // earlier than every write
constexpr std::size_t kCollectMax = 16384;  // index entries per call, to keep iterations short
constexpr std::size_t kKeptBufferBytesMax = std::size_t{64} << 10;

bool is_live_cell(const Cell* cell) { return cell != nullptr && cell->live(); }

}  // namespace

void CellStore::restore(const SavedState& state) {
  CAPSTAN_ASSERT(keys_ == 0 && index_.size() == 0);
  raise_revision(state.revision);
  keys_ = state.keys;
  for (std::size_t i = 0; i < kBuckets; ++i) {
    bucket_digests_[i] = Digest(state.digests[i]);
    digest_.add(state.digests[i]);
  }
  books_.load();
  index_.load();
  snapshots_.load();
  expiries_.load();
  row_expiry_->load();
  // The index is rebuilt from the cells. The scan is needed only if some dot may be unstable.
  if (state.tombstones == 0 && state.ahead.empty() && state.trimmed.covers(state.vector)) return;
  table_.scan(Space::kCell, {}, {}, [&](ByteView key, ByteView bytes) {
    const Cell cell = decode_cell(bytes);
    if (cell.marked) row_expiry_->changed(std::string(key), nullptr, &cell);
    const bool gone = cell.has_gone();
    tombstones_ += cell.live() ? 0 : 1;
    cell.each_dot([&](const Dot& dot) {
      if (is_beginning(dot) || (!gone && state.trimmed.covers(dot))) return;
      index_.restore(bucket_of(key), dot, key, gone);
    });
    return true;
  });
}

void CellStore::save(SavedState& state) const {
  state.revision = revision_;
  state.keys = keys_;
  // A live cell can hold the tombstone of a restored slot (ap/replica/rebuild.h).
  const bool has_uncovered = index_.count_missing(state.vector, 0) > 0;
  state.tombstones =
      std::max<std::uint64_t>(tombstones_, has_uncovered || row_expiry_->has_marks() ? 1 : 0);
  std::ranges::transform(bucket_digests_, state.digests.begin(), &Digest::sum);
}

void CellStore::raise_revision(Revision revision) { revision_ = std::max(revision_, revision); }

std::optional<Cell> CellStore::load(ByteView key) const {
  std::optional<Cell> cell;
  if (decoded_.table_changes == table_.changes() && decoded_.key == key) {
    decoded_.table_changes.reset();
    cell.emplace(std::move(decoded_.cell));
  } else {
    table_.show(Space::kCell, key, [&cell](ByteView stored) { read_cell(stored, cell.emplace()); });
  }
  SlicedTask::count_work(1 + (cell ? cell->value.size() / 1024 : 0));
  return cell;
}

void CellStore::give_back(ByteView key, Cell&& cell) const {
  if (cell.value.size() > kKeptBufferBytesMax) return;
  decoded_.table_changes = table_.changes();
  decoded_.key = key;
  decoded_.cell = std::move(cell);
}

void CellStore::store(Bucket bucket, const std::string& key, Cell&& cell,
                      const std::optional<Cell>& old, Cause cause) {
  const bool was_marked = old && old->marked;
  if (was_marked || cell.marked || (!cell.siblings.empty() && takes_marks(key))) {
    apply_marks(cell, old ? &*old : nullptr);
  }
  revision_ = next(revision_);
  cell.mod = revision_;
  const bool was_live = old && old->live();
  if (cell.live()) {
    cell.create = was_live ? old->create : revision_;
    cell.version = was_live ? old->version + 1 : 1;
    if (old && !was_live) note_restarted_counter(books_, key, *old, cell);
  } else {
    cell.create = {};
    cell.version = 0;
  }
  derive(bucket, key, old ? &*old : nullptr, &cell, cause);
  encoded_.clear();
  put_cell(encoded_, cell);
  table_.put(Space::kCell, key, encoded_);
  row_expiry_->changed(key, old ? &*old : nullptr, &cell);
  if (encoded_.capacity() > kKeptBufferBytesMax) std::string().swap(encoded_);
}

void CellStore::end_bulk_write() {
  in_bulk_write_ = false;
  index_batch_.flush(table_);
}

void CellStore::erase(Bucket bucket, const std::string& key, const Cell& old, Cause cause) {
  if (old.live()) revision_ = next(revision_);
  derive(bucket, key, &old, nullptr, cause);
  table_.erase(Space::kCell, key);
  row_expiry_->changed(key, &old, nullptr);
}

void CellStore::erase_converted(std::span<const std::pair<std::string, Cell>> rows) {
  const bool was_in_bulk_write = std::exchange(in_bulk_write_, true);
  for (const auto& [key, old] : rows) {
    update_digests(bucket_of(key), key, old.live() ? &old : nullptr, nullptr);
    if (!old.live()) --tombstones_;
    if (is_element(key)) {
      update_element(key, &old, nullptr);
    } else if (old.live()) {
      --keys_;
      if (in_database_area(key)) count_database_key(table_, key, -1);
    }
    table_.erase(Space::kCell, key);
    row_expiry_->changed(key, &old, nullptr);
  }
  if (!was_in_bulk_write) end_bulk_write();
}

void CellStore::derive(Bucket bucket, const std::string& key, const Cell* was, const Cell* is,
                       Cause cause) {
  const bool was_live = is_live_cell(was), live = is_live_cell(is);
  const bool announced = cause != Cause::kSnapshot && !journal_.replaying();
  if (was != nullptr) snapshots_.before_change(bucket, key, *was);
  update_digests(bucket, key, was_live ? was : nullptr, live ? is : nullptr);
  if (was != nullptr && !was_live) --tombstones_;
  if (is != nullptr && !live) ++tombstones_;
  if (changed_) {
    changed_->insert(key);
    // An expiry time applies to one version of the key only.
    if (expiries_.any() && !is_element(key)) changed_->insert(expiry_name(key));
  }
  if (is_element(key)) {
    if ((was_live || live) && is_about_users(key)) ++user_changes_;
    update_element(key, was, is);
  } else {
    if (announced) journal_.changes().add(revision_, key, was, is);
    keys_ = keys_ + (live ? 1 : 0) - (was_live ? 1 : 0);
    if (live != was_live && in_database_area(key)) count_database_key(table_, key, live ? 1 : -1);
  }
  if (announced && key_events_.wanted()) {
    notify(key, was_live ? was : nullptr, live ? is : nullptr, cause);
  }
  if (was == nullptr || is == nullptr) update_listings(bucket, key, was == nullptr);
  update_index(bucket, key, was, is);
}

// Takes live cells only.
void CellStore::update_digests(Bucket bucket, const std::string& key, const Cell* was,
                               const Cell* is) {
  if (was != nullptr) {
    const Hash128 hash = hash_of(key, *was);
    digest_.remove(hash);
    bucket_digests_[bucket].remove(hash);
  }
  if (is != nullptr) {
    const Hash128 hash = hash_of(key, *is);
    digest_.add(hash);
    bucket_digests_[bucket].add(hash);
  }
}

// Maintains the counts and orders of datatypes/element.h.
void CellStore::update_element(const std::string& key, const Cell* was, const Cell* is) {
  const bool ordered = has_order(key);
  if (is_live_cell(was) == is_live_cell(is) && !ordered) return;
  const bool expiry = is_expiry(key);
  const auto value = [&](const Cell* cell) -> std::optional<std::string> {
    if (!is_live_cell(cell)) return std::nullopt;
    if (expiry) {
      const Moment latest = *latest_moment(*cell);
      return std::to_string(latest.state == Moment::State::kDeleted ? 0 : latest.ms);
    }
    return ordered ? text_of(*cell, key) : std::string();
  };
  const std::optional<std::string> now = value(is);
  element_changed(table_, index_batch_, key, value(was), now);
  if (!in_bulk_write_) index_batch_.flush(table_);
  if (expiry) expiries_.changed(now);
}

// Emits keyspace notifications. Takes live cells only, and must follow update_element().
void CellStore::notify(const std::string& key, const Cell* was, const Cell* is, Cause cause) {
  using How = KeyEvents::How;
  if (is_expiry(key)) {
    // A removed expiry row went with its key, or all replicas know that the key persists.
    if (is == nullptr) return;
    const Moment latest = *latest_moment(*is);
    const std::int64_t ms = latest.ms;
    if (!latest.open() || (was != nullptr && latest_moment(*was)->ms == ms)) return;
    return key_events_.given_moment(ByteView(key).substr(expiry_set().size()), ms >= kNever);
  }
  const bool only_marks_differ = was != nullptr && is != nullptr &&
                                 (was->marked || !is->siblings.empty()) &&
                                 hash_of(key, *was) == hash_of(key, *is);
  if (only_marks_differ) return;
  How how = cause == Cause::kExpiry ? How::kEnded : How::kErased;
  if (is != nullptr) {
    const bool new_register = is->has_register() && (was == nullptr || was->tag.dot != is->tag.dot);
    how = new_register ? How::kPut : How::kAdded;
  }
  key_events_.changed(table_, key, was != nullptr, how);
}

std::shared_ptr<KeyListing> CellStore::list_keys(KeyListing::Role role) {
  std::erase_if(listings_, [](const auto& listing) { return listing.expired(); });
  auto listing = std::make_shared<KeyListing>(table_, role);
  listings_.push_back(listing);
  return listing;
}

void CellStore::update_listings(Bucket bucket, const std::string& key, bool added, bool is_key) {
  std::erase_if(listings_, [&](const std::weak_ptr<KeyListing>& each) {
    const std::shared_ptr<KeyListing> listing = each.lock();
    if (listing) added ? listing->key_added(bucket, key, is_key) : listing->key_erased(key);
    return !listing;
  });
}

// A cell with a deleted part is indexed as a tombstone under all its dots, and the last dot to
// become stable releases it. The initial snapshot is stable from the start, so it is not indexed.
void CellStore::update_index(Bucket bucket, const std::string& key, const Cell* was,
                             const Cell* is) {
  const auto has = [](const Cell* cell, const Dot& dot) {
    if (cell == nullptr) return false;
    if (cell->tag.dot == dot) return true;
    const CounterSlot* slot = cell->counter.find(dot.actor);
    return (slot != nullptr && slot->last == dot.sequence) ||
           std::ranges::count(cell->siblings.all(), dot, &Sibling::dot) > 0;
  };
  if (was != nullptr) {
    was->each_dot([&](const Dot& dot) {
      if (!has(is, dot)) index_.remove(bucket, dot);
    });
  }
  if (is == nullptr || (mutants::no_removal_index && !is->live())) return;
  const bool gone = is->has_gone();
  is->each_dot([&](const Dot& dot) {
    if (!is_beginning(dot) && (gone || !has(was, dot))) index_.add(bucket, dot, key, gone);
  });
}

void CellStore::replace_digest(Bucket bucket, const Hash128& was, const Hash128& is) {
  for (Digest* digest : {&digest_, &bucket_digests_[bucket]}) {
    digest->remove(was);
    digest->add(is);
  }
}

void CellStore::note_changed(ByteView key, ByteView element) {
  if (changed_) changed_->insert(row_at(key, element));
}

void CellStore::note_changed_head(const StoredKey& key, const DotSpans& was, const DotSpans& is) {
  if (!changed_) return;
  if (!key.name().starts_with(marker_keys())) changed_->insert(expiry_name(key.name()));
  DotSpans moved = was.without(is);
  for (const DotSpan& span : is.without(was)) moved.add(span);
  key.cells().scan(
      {}, [&](const CellSummary& some) { return some.live.intersects(moved); },
      [&](ByteView element, const KeyCell& cell) {
        if (cell.exists(was) || cell.exists(is)) note_changed(key.name(), element);
        return true;
      });
}

void CellStore::track_changes(bool on) {
  changed_.reset();
  if (on) changed_.emplace();
}

void CellStore::seed(const Actor& origin, const std::string& key,
                     std::optional<std::string> value) {
  const std::optional<Cell> old = load(key);
  const Dot dot{origin, {1}};
  const bool comes_or_goes = value.has_value() != old.has_value();
  if (value) {
    Cell cell;
    if (is_expiry(key)) {
      const Dot content = content_of(load(key_of_row(key)));
      cell.siblings.assign(dot, encode_moment({std::stoll(*value), 0, content}));
    } else {
      cell.tag = {kSnapshotStamp, dot};
      cell.value = *std::move(value);
    }
    store(bucket_of(key), key, std::move(cell), old, Cause::kSnapshot);
  } else if (old) {
    erase(bucket_of(key), key, *old, Cause::kSnapshot);
  }
  if (!comes_or_goes || is_element(key) || !expiries_.any()) return;
  // The key's expiry row may have arrived first. It must refer to the key's current content.
  if (const std::optional<Cell> row = load(expiry_name(key))) {
    seed(origin, expiry_name(key), std::to_string(latest_moment(*row)->ms));
  }
}

Stamp CellStore::collect(const VersionVector& stable) {
  Stamp latest;
  // The cells are scattered in memory, so they are prefetched in groups.
  struct Tombstone {
    Bucket bucket = 0;
    Dot dot;
    std::string key;
  };
  std::array<Tombstone, Memtable::kExpectedMax> group;
  std::size_t size = 0;
  const auto collect_group = [&] {
    const auto tombstones = std::span(group).first(std::exchange(size, 0));
    std::array<ByteView, Memtable::kExpectedMax> keys;
    std::ranges::transform(tombstones, keys.begin(), &Tombstone::key);
    table_.expect(Space::kCell, std::span(keys).first(tombstones.size()));
    for (const auto& [bucket, dot, key] : tombstones) {
      latest = std::max(latest, collect_cell(bucket, dot, key, stable));
    }
  };
  index_.trim(stable, kCollectMax, [&](Bucket bucket, const Dot& dot, const std::string& key) {
    Tombstone& next = group[size++];
    next.bucket = bucket;
    next.dot = dot;
    next.key = key;
    if (size == group.size()) collect_group();
  });
  if (size > 0) collect_group();
  return latest;
}

// All dots of the cell must be stable, because one of them is the delete or the counter reset.
Stamp CellStore::collect_cell(Bucket bucket, const Dot& dot, const std::string& key,
                              const VersionVector& stable) {
  const std::optional<Cell> cell = load(key);
  if (!cell) return {};
  if (cell->marked) {
    if (cell->siblings.find(dot) != nullptr) row_expiry_->stabilized(key);
    return {};
  }
  bool all_stable = true, has_dot = false;
  cell->each_dot([&](const Dot& one) {
    all_stable = all_stable && stable.covers(one);
    has_dot |= one == dot;
  });
  if ((!all_stable && !mutants::gc_slot_early) || !has_dot) return {};
  Cell rest = *cell;
  if (rest.deletes) {
    books_.collected(key, rest.tag);
    rest.tag = {};
    rest.deletes = false;
  }
  rest.counter.drop([&](const CounterSlot& slot) {
    if (!slot.live()) books_.merged(slot.dot());
    return !slot.live();
  });
  rest.siblings.drop([&](const Sibling& one) {
    if (!one.value) books_.merged(one.dot);
    return !one.value;
  });
  if (rest.siblings.empty() && !cell->siblings.empty()) note_collected_marker(books_, key, dot);
  if (rest.empty()) {
    erase(bucket, key, *cell);
  } else {
    table_.put(Space::kCell, key, encode_cell(rest));  // the visible content is unchanged
  }
  return cell->deletes ? cell->tag.stamp : Stamp();
}

void CellStore::begin_trial() {
  expiries_before_trial_ = expiries_.any();
  table_.set_savepoint();
}

void CellStore::store_trial(const std::string& key, const Cell& cell) {
  if (is_element(key)) {
    const std::optional<Cell> old = load(key);
    update_element(key, old ? &*old : nullptr, &cell);
  }
  table_.put(Space::kCell, key, encode_cell(cell));
}

void CellStore::end_trial() {
  table_.roll_back();
  if (expiries_.any() != expiries_before_trial_) expiries_.load();
}

}  // namespace capstan::ap
