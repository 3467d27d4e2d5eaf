#include "ap/replica/replica.h"

#include <algorithm>
#include <array>
#include <memory>
#include <utility>

#include "ap/replica/log_record.h"
#include "ap/replica/moment.h"
#include "ap/replica/user_rows.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kPenBytesMax = 16 * 1024 * 1024;
// A batch must fit a frame. Only a transaction that deletes a very long range can get here; it is
// parted, and peers may then see its parts one after the other.
constexpr std::size_t kBatchBytesMax = 2 * 1024 * 1024;

}  // namespace

Replica::Replica(ReplicaOptions options, Table& table)
    : options_(std::move(options)),
      table_(table),
      rng_(options_.seed),
      books_(table),
      moments_(table) {
  for (const MemberId peer : options_.peers) peers_[peer];
}

Replica::Known Replica::known(Bucket bucket) const {
  const auto at = ahead_.find(bucket);
  return {vector_, at == ahead_.end() ? nullptr : &at->second};
}

VersionVector Replica::known_vector(Bucket bucket) const {
  const auto at = ahead_.find(bucket);
  return at == ahead_.end() ? vector_ : joined(vector_, at->second);
}

VersionVector Replica::shown() const {
  VersionVector out = vector_;
  for (const auto& [bucket, vector] : ahead_) out.join(vector);
  return out;
}

std::optional<Cell> Replica::load(ByteView key) const {
  std::optional<Cell> cell;
  table_.show(Space::kCell, key, [&cell](ByteView stored) { cell = decode_cell(stored); });
  return cell;
}

// The next dot, and the batch it goes into, which says what had been seen before it.
Dot Replica::begin_write(Bucket bucket) {
  CAPSTAN_ASSERT(trial_ == nullptr);
  if (open_bytes_ >= kBatchBytesMax) close_batch();
  const Dot dot{actor_, next(vector_.of(actor_))};
  if (provisional_.is_open()) note_provisional(dot);
  if (!open_) {
    open_.emplace();
    open_->origin = actor_;
    open_->first = dot.sequence;
    put_deps(*open_);
  }
  if (const auto own = ahead_.find(bucket);
      own != ahead_.end() && find_ahead(open_->ahead, bucket) == nullptr) {
    open_->ahead.emplace_back(bucket, own->second);
    std::ranges::sort(open_->ahead, {}, &std::pair<Bucket, VersionVector>::first);
  }
  return dot;
}

void Replica::end_write(Bucket bucket, const std::string& key, Cell cell,
                        const std::optional<Cell>& old, Update update) {
  const Sequence sequence = next(vector_.of(actor_));
  update.key = key;
  update.sequence = sequence;
  open_bytes_ += key.size() + update.value.size() + 16 + 24 * update.counter.slots().size();
  open_->last = sequence;
  open_->updates.push_back(std::move(update));
  ends_ = update.ends;
  store(bucket, key, std::move(cell), old);
  vector_.raise(actor_, sequence);
}

Dot Replica::write(const std::string& key, std::optional<std::string> value) {
  return write(key, std::move(value), How());
}

Dot Replica::write(const std::string& key, std::optional<std::string> value, const How& how) {
  if (trial_ != nullptr) return trial_write(key, std::move(value), false);
  const Bucket bucket = bucket_of(key);
  const std::optional<Cell> old = load(key);
  if (!value && how.takes_counter && old && !old->has_register()) {
    return old->counter.empty() ? assign(key, std::nullopt, how.ends)
                                : reset(bucket, key, *old, how.ends);
  }
  const Dot dot = begin_write(bucket);
  Cell cell;
  cell.tag = {how.stamp ? *how.stamp : clock_.draw(wall()), dot};
  clock_.observe(cell.tag.stamp);
  note_exposed(cell.tag);
  cell.deletes = !value;
  if (value) cell.value = std::move(*value);
  if (old && old->has_register()) {
    // The clock has observed all that was applied. Only a correction lowers a timestamp.
    CAPSTAN_ASSERT(cell.tag > old->tag || (how.stamp && provisional_.dots().covers(old->tag.dot)));
    books_.superseded(old->tag.dot);
  } else if (const auto gone = books_.revived(key)) {
    books_.superseded(gone->dot);
  }
  Update update;
  update.value = cell.value;
  update.deletes = cell.deletes;
  update.ends = how.ends;
  update.stamp = cell.tag.stamp;
  if (old) cell.siblings = old->siblings;
  if (old && !old->counter.empty()) {
    cell.counter = old->counter;
    if (how.takes_counter) take_counter(cell, dot, update);
  }
  end_write(bucket, key, std::move(cell), old, std::move(update));
  return dot;
}

void Replica::take_counter(Cell& cell, const Dot& dot, Update& update) {
  for (const CounterSlot& slot : cell.counter.slots()) books_.reset(slot.dot());
  cell.counter.reset(dot);
  update.counter = cell.counter;
}

// Deletes what is only a counter.
Dot Replica::reset(Bucket bucket, const std::string& key, const Cell& old, bool ends) {
  const Dot dot = begin_write(bucket);
  Cell cell = old;
  Update update;
  update.counts = true;
  update.ends = ends;
  update.stamp = clock_.draw(wall());
  take_counter(cell, dot, update);
  end_write(bucket, key, std::move(cell), old, std::move(update));
  return dot;
}

// Deletes part of a counter, whether it is here or not.
void Replica::reset(const std::string& key, const Counter& part) {
  const Bucket bucket = bucket_of(key);
  const Dot dot = begin_write(bucket);
  const std::optional<Cell> old = load(key);
  Cell cell = old.value_or(Cell{});
  cell.counter.reset(dot, part);
  Update update;
  update.counts = true;
  update.stamp = clock_.draw(wall());
  update.counter.take(*cell.counter.find(actor_));
  for (const CounterSlot& slot : part.slots()) {
    update.counter.take(*cell.counter.find(slot.actor));
  }
  end_write(bucket, key, std::move(cell), old, std::move(update));
}

Dot Replica::add(const std::string& key, std::int64_t by) {
  const std::optional<Cell> old = load(key);
  Cell cell = old.value_or(Cell{});
  if (!cell.counter.fits(actor_, by)) {  // the sum becomes the register, and the counter restarts
    const Dot dot = write(key, exact_sum_text(text_of(cell), by));
    move_expiry(key, content_of(old), dot);
    return dot;
  }
  if (trial_ != nullptr) {
    const Dot dot{actor_, next(vector_.of(actor_))};
    trial_->check_row(key.size(), 0);
    cell.counter.add(dot, by);
    return trial_store(key, cell, dot);
  }
  const Bucket bucket = bucket_of(key);
  const Dot dot = begin_write(bucket);
  for (const CounterSlot& slot : cell.counter.slots()) {
    if (!slot.live()) {
      books_.superseded(slot.dot());
    } else if (slot.actor == actor_) {
      books_.counted(slot.dot(), dot);
    }
  }
  cell.counter.add(dot, by);
  Update update;
  update.counts = true;
  update.stamp = clock_.draw(wall());
  update.counter.take(*cell.counter.find(actor_));
  end_write(bucket, key, std::move(cell), old, std::move(update));
  return dot;
}

Dot Replica::assign(const std::string& key, std::optional<std::string> value) {
  return assign(key, std::move(value), false);
}

Dot Replica::assign(const std::string& key, std::optional<std::string> value, bool ends) {
  if (trial_ != nullptr) return trial_write(key, std::move(value), true);
  const Bucket bucket = bucket_of(key);
  const Dot dot = begin_write(bucket);
  const std::optional<Cell> old = load(key);
  Cell cell = old.value_or(Cell{});
  for (const Sibling& one : cell.siblings.all()) books_.superseded(one.dot);
  Update update;
  update.beside = true;
  update.deletes = !value;
  update.ends = ends;
  if (value) update.value = *value;
  update.stamp = clock_.draw(wall());
  cell.siblings.assign(dot, std::move(value));
  end_write(bucket, key, std::move(cell), old, std::move(update));
  return dot;
}

Dot Replica::end(const std::string& key) {
  if (trial_ != nullptr) return trial_write(key, std::nullopt, false);
  const std::optional<Cell> old = load(key);
  CAPSTAN_ASSERT(old && old->live());
  old->each_dot([&](const Dot& dot) { books_.expired(dot); });
  // A counter and siblings lose what was seen here by themselves.
  How how{.ends = true};
  if (old->has_register() && !mutants::end_wins) how.stamp = old->tag.stamp.just_after();
  return write(key, std::nullopt, how);
}

void Replica::cut_if_large() {
  if (open_bytes_ >= kEntryBytesMax && trial_ == nullptr) close_batch();
}

// Ends the batch: it becomes one record and one message. Called before anything remote is applied,
// so that one set of dependencies is true for all its writes.
void Replica::close_batch() {
  if (!open_) return;
  Delta delta = std::move(*open_);
  open_.reset();
  open_bytes_ = 0;
  delta.packed = shared_bytes(pack_delta(delta));
  log_record(RecordType::kDelta,
             brings_back_.empty() ? head_of(RecordKind::kLocal) : head_brought_back(brings_back_),
             delta.packed);
  delta.updates.clear();  // from here on the packed form is all that is needed
  delta.updates.shrink_to_fit();
  recent_bytes_ += delta.packed->size();
  recent_.push_back(std::make_shared<const Delta>(std::move(delta)));
}

void Replica::receive(MemberId from, Delta delta) {
  if (delta.origin == actor_) {
    check_usurped({{delta.origin, delta.last}});
    return;
  }
  const Sequence have = vector_.of(delta.origin);
  if (have >= delta.last) return;  // repeated, or a sync was faster
  if (from_past_life(from, delta.origin) || !add_past_lives(delta)) return;
  if (delta.first <= next(have) && admits(delta)) {
    close_batch();
    apply(delta);
    drain_pen();
    return;
  }
  // Too early: what it waits for is most likely on its way from another peer.
  if (!delta.packed) delta.packed = shared_bytes(pack_delta(delta));
  if (pen_bytes_ + held_bytes(delta) > kPenBytesMax) return;  // a pull will bring it
  const auto [at, fresh] = pen_[delta.origin].try_emplace(delta.first);
  if (!fresh) return;
  pen_bytes_ += held_bytes(delta);
  at->second = Held{std::move(delta), from, ticks_};
}

// The causal gate: every bucket it touches must know what its writer knew. (I5)
bool Replica::admits(const Delta& delta) const {
  if (mutants::fifo_only) return true;
  if (ahead_.empty() && delta.ahead.empty()) return vector_.covers(delta.deps);
  return std::ranges::all_of(delta.updates, [&](const Update& update) {
    const Bucket bucket = bucket_of(update.key);
    const Known have = known(bucket);
    if (have.covers(Dot{delta.origin, update.sequence})) return true;
    const VersionVector* more = find_ahead(delta.ahead, bucket);
    return have.covers(delta.deps) && (more == nullptr || have.covers(*more));
  });
}

// Takes a delta of another origin, or of our own from the log. Dots already covered (a sync brought
// them, or the base had them) are passed over.
void Replica::apply(const Delta& delta) {
  std::array<ByteView, Memtable::kExpectedMax> ahead;
  for (std::size_t i = 0; i < delta.updates.size(); ++i) {
    if (i % ahead.size() == 0) {
      const std::size_t count = std::min(ahead.size(), delta.updates.size() - i);
      for (std::size_t n = 0; n < count; ++n) ahead[n] = delta.updates[i + n].key;
      table_.expect(Space::kCell, std::span(ahead).first(count));
    }
    const Update& update = delta.updates[i];
    const Bucket bucket = bucket_of(update.key);
    const Dot dot{delta.origin, update.sequence};
    if (known(bucket).covers(dot)) continue;
    const VersionVector* more = find_ahead(delta.ahead, bucket);
    const auto saw = [&](const Dot& present) {
      if (present.actor == delta.origin) return present.sequence < dot.sequence;
      return delta.deps.covers(present) || (more != nullptr && more->covers(present));
    };
    Cell cell;
    if (update.beside) {
      clock_.observe(update.stamp);
      cell.siblings.assign(dot, update.deletes ? std::nullopt : std::optional(update.value));
    } else if (!update.counts) {
      cell.tag = {update.stamp, dot};
      cell.deletes = update.deletes;
      cell.value = update.value;
    }
    cell.counter = update.counter;
    merge(update.ends ? Source::kEnd : Source::kDelta, bucket, update.key, std::move(cell), saw);
  }
  vector_.raise(delta.origin, delta.last);
  strip_ahead();
  if (!replaying_) {
    const SharedBytes packed = delta.packed ? delta.packed : shared_bytes(pack_delta(delta));
    ready_.heard_bytes += packed->size();
    log_record(RecordType::kDelta, head_of(RecordKind::kRemote), packed);
  }
}

// Two contents of one key meet. `saw(dot)`: the incoming one's side had seen this dot of ours; the
// other way round was excluded by the caller. Neither saw the other: the earlier one is lost, and
// the books keep it.
//
// A delta whose writer had seen our present content replaced exactly that: the gate has made sure
// that we know all it knew, and what is latest among more is latest among less. A slice says less:
// its cell may be the successor's successor.
void Replica::merge(Source source, Bucket bucket, const std::string& key, Cell incoming,
                    const Saw& saw) {
  static const Cell kAbsent;
  const std::optional<Cell> old = load(key);
  const Cell& local = old ? *old : kAbsent;
  const auto covers = [&](const Dot& dot) { return known(bucket).covers(dot); };
  if (!mutants::old_slots_return) drop_collected_slots(local, incoming, covers);
  CellMerge merged = merge_cell(
      local, incoming, [&](const Dot& dot) { return !mutants::siblings_return && covers(dot); },
      saw, {.whole_state = source == Source::kSlice, .local_node = options_.node});
  if (incoming.has_register()) clock_.observe(incoming.tag.stamp);
  note_register(source, key, merged.outcome, local, incoming, saw);
  note_counted(source, local.counter, incoming.counter, saw);
  for (const Sibling& one : local.siblings.all()) {
    if (merged.siblings.find(one.dot) == nullptr) note_replaced(source, one.dot);
  }
  if (!merged.changed) return;
  ends_ = source == Source::kEnd;
  store(bucket, key, std::move(merged).result(local, std::move(incoming)), old);
}

// Records the result of a register merge in the write ledger.
void Replica::note_register(Source source, const std::string& key, RegisterMerge outcome,
                            const Cell& local, const Cell& incoming, const Saw& saw) {
  switch (outcome) {
    case RegisterMerge::kUnchanged:
      return;
    case RegisterMerge::kIncomingLost:
      return books_.lost(key, incoming, local);
    case RegisterMerge::kLocalLost:
      return books_.lost(key, local, incoming);
    case RegisterMerge::kSuperseded:
      return note_replaced(source, local.tag.dot);
    case RegisterMerge::kCreated:
      break;
  }
  if (const auto gone = books_.revived(key)) {
    // A delete whose tombstone is collected already. Who had not seen it did not supersede it: it
    // is lost, and the origin of this write noted so when it met the delete.
    if (source != Source::kSlice && saw(gone->dot)) books_.superseded(gone->dot);
    if (incoming.tag < *gone && !incoming.deletes) note_returned(key);
  }
}

// Nothing that everybody had forgotten the delete of may be older than that. (I9)
void Replica::note_returned(const std::string& key) {
  if (replaying_) return;  // said then
  ++returned_;
  ready_.events.push_back(
      {true, "returned",
       "a deleted key reappeared because a replica still had it; delete it again to remove it",
       key_of_row(key)});
}

// What follows from the live cells: what watches are shown, the count of keys and, of elements,
// datatypes/element.h.
void Replica::derive(const std::string& key, const Cell* was, const Cell* is) {
  const bool was_live = was != nullptr && was->live(), live = is != nullptr && is->live();
  if (changed_) {
    changed_->insert(key);
    // A moment counts for one content only.
    if (moments_.any() && !is_element(key)) changed_->insert(expiry_name(key));
  }
  if (!is_element(key)) {
    if (!replaying_) ready_.changes.add(revision_, key, was, is);
    keys_ = keys_ + (live ? 1 : 0) - (was_live ? 1 : 0);
    return;
  }
  if ((was_live || live) && is_about_users(key)) ++changes_of_users_;
  derive_element(key, was, is);
}

void Replica::derive_element(const std::string& key, const Cell* was, const Cell* is) {
  const bool was_live = was != nullptr && was->live(), live = is != nullptr && is->live();
  const bool ordered = has_order(key);
  if (was_live == live && !ordered) return;
  const bool ends = is_expiry(key);
  const auto value = [&](const Cell* cell) {
    return ends      ? std::to_string(latest_moment(*cell)->ms)
           : ordered ? text_of(*cell)
                     : std::string();
  };
  const auto now = live ? std::optional(value(is)) : std::nullopt;
  element_changed(table_, key, was_live ? std::optional(value(was)) : std::nullopt, now);
  if (ends) moments_.changed(now);
}

// The change index follows from one content of a cell to the next. A cell in which something is
// only kept until it is stable stands there as a tombstone, under all of its dots: the last that
// becomes stable lets it go. What the group began with is in no index: it was always stable.
void Replica::index(Bucket bucket, const std::string& key, const Cell* old, const Cell* cell) {
  const auto has = [](const Cell* of, const Dot& dot) {
    if (of == nullptr) return false;
    if (of->tag.dot == dot) return true;
    const CounterSlot* slot = of->counter.find(dot.actor);
    return (slot != nullptr && slot->last == dot.sequence) ||
           std::ranges::count(of->siblings.all(), dot, &Sibling::dot) > 0;
  };
  const bool gone = cell != nullptr && cell->has_gone();
  if (old != nullptr) {
    old->each_dot([&](const Dot& dot) {
      if (!has(cell, dot)) index_.remove(bucket, dot);
    });
  }
  if (cell == nullptr || (mutants::no_removal_index && !cell->live())) return;
  cell->each_dot([&](const Dot& dot) {
    if (is_beginning(dot)) return;
    if (gone || !has(old, dot)) index_.add(bucket, dot, key, gone);
  });
}

// Puts `cell` in the place of `old` and keeps every derived thing in step.
void Replica::store(Bucket bucket, const std::string& key, Cell cell,
                    const std::optional<Cell>& old) {
  revision_ = next(revision_);
  cell.mod = revision_;
  const bool was_live = old && old->live();
  const bool live = cell.live();
  if (!live) {
    cell.create = {};
    cell.version = 0;
  } else {
    cell.create = was_live ? old->create : revision_;
    cell.version = was_live ? old->version + 1 : 1;
  }
  if (was_live) {
    const Hash128 hash = hash_of(key, *old);
    digest_.remove(hash);
    bucket_digests_[bucket].remove(hash);
  } else if (old) {
    --tombstones_;
  }
  if (live) {
    const Hash128 hash = hash_of(key, cell);
    digest_.add(hash);
    bucket_digests_[bucket].add(hash);
  } else {
    ++tombstones_;
  }
  derive(key, old ? &*old : nullptr, &cell);
  tell(key, old ? &*old : nullptr, &cell);
  if (!old) note_new(bucket, key);
  index(bucket, key, old ? &*old : nullptr, &cell);
  table_.put(Space::kCell, key, encode_cell(cell));
}

void Replica::erase(Bucket bucket, const std::string& key, const Cell& old) {
  if (!old.live()) {
    --tombstones_;
  } else {
    const Hash128 hash = hash_of(key, old);
    digest_.remove(hash);
    bucket_digests_[bucket].remove(hash);
    revision_ = next(revision_);
  }
  derive(key, &old, nullptr);
  tell(key, &old, nullptr);
  note_gone(key);
  index(bucket, key, &old, nullptr);
  table_.erase(Space::kCell, key);
}

// Takes from the pen whatever the vector now admits, until nothing more does.
void Replica::drain_pen() {
  for (bool moved = true; moved;) {
    moved = false;
    for (auto origin = pen_.begin(); origin != pen_.end();) {
      auto& held = origin->second;
      while (!held.empty()) {
        Delta& first = held.begin()->second.delta;
        const Sequence have = vector_.of(origin->first);
        if (have < first.last) {
          if (first.first > next(have) || !admits(first)) break;
          close_batch();
          apply(first);
          moved = true;
        }
        pen_bytes_ -= held_bytes(first);
        held.erase(held.begin());
      }
      origin = held.empty() ? pen_.erase(origin) : std::next(origin);
    }
  }
}

// What the node's vector covers need not be said of a bucket once more.
void Replica::strip_ahead() {
  for (auto& [bucket, vector] : ahead_) vector.remove(vector_);
  std::erase_if(ahead_, [](const auto& entry) { return entry.second.empty(); });
}

void Replica::event(bool alarm, std::string name, std::string text) {
  if (replaying_) return;
  ready_.events.push_back({alarm, std::move(name), std::move(text)});
}

void Replica::log_record(RecordType type, std::string head, SharedBytes body) {
  if (replaying_) return;
  ready_.records.push_back({type, std::move(head), std::move(body)});
}

void Replica::tick() {
  ++ticks_;
  for (auto& [id, peer] : peers_) notice_lag(peer);
  go_on_listing();
  if (pull_ && pull_->owed > 0) ask_more(true);
  consider_pull();
  expire_sessions();
  delete_outlived();  // where a crash came between
  bring_back_some();
  constexpr std::uint64_t kCollectTicks = 5;
  if (ticks_ % kCollectTicks == 0) collect();
  constexpr std::uint64_t kListTicks = 20;
  if (ticks_ % kListTicks == 0) list_past_lives();
}

std::uint64_t Replica::ahead_hash() const {
  if (ahead_.empty()) return 0;
  std::string bytes;
  put_ahead(bytes, AheadVectors(ahead_.begin(), ahead_.end()));
  return xxh3(bytes) | 1;
}

}  // namespace capstan::ap
