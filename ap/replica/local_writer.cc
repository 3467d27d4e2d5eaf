#include "ap/replica/local_writer.h"

#include <algorithm>
#include <utility>

#include "ap/replica/expiry_mark.h"
#include "ap/replica/log_record.h"
#include "ap/replica/moment.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "datatypes/counter_text.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

// A batch must fit in a frame, as a slice does.
std::size_t batch_bytes_max(const ReplicaOptions& options) {
  return std::max<std::size_t>(2 * options.slice_bytes, 64);
}

}  // namespace

// Returns the next dot. Its batch records what had been seen before it.
Dot LocalWriter::begin_write(Bucket bucket) {
  CAPSTAN_ASSERT(trial_ == nullptr);
  if (batch_bytes_ >= batch_bytes_max(options_)) split_batch();
  const Dot dot = causal_.next_dot();
  if (provisional_.is_open()) {
    if (provisional_.times().empty()) {
      journal_.log_mark(mark_of(RecordKind::kInUse, dot.actor, kProvisionalBegins));
    }
    provisional_.add(dot, causal_.clock().last(), causal_.time());
  }
  if (!batch_) {
    batch_ = causal_.start_delta(peers_.all_know_retired(causal_.retired().name()));
  }
  if (const VersionVector* ahead = causal_.context(bucket).ahead;
      ahead != nullptr && find_ahead(batch_->ahead, bucket) == nullptr) {
    batch_->ahead.emplace_back(bucket, *ahead);
    std::ranges::sort(batch_->ahead, {}, &std::pair<Bucket, VersionVector>::first);
  }
  return dot;
}

void LocalWriter::finish_write(Bucket bucket, const std::string& key, Cell&& cell,
                               const std::optional<Cell>& old, const Update& update) {
  const Dot dot = causal_.next_dot();
  const auto cause = update.ends ? CellStore::Cause::kExpiry : CellStore::Cause::kWrite;
  const ByteView value = update.counts || update.beside ? update.value : cell.value;
  batch_bytes_ += key.size() + value.size() + 16 + update.counter.bytes();
  batch_->last = dot.sequence;
  packer_.add(update, key, value);
  cells_.store(bucket, key, std::move(cell), old, cause);
  causal_.add(dot);
}

Dot LocalWriter::write(const std::string& key, std::optional<std::string>&& value,
                       const WriteOptions& how) {
  if (trial_ != nullptr) return trial_write(key, std::move(value), false);
  const Bucket bucket = bucket_of(key);
  const std::optional<Cell> old = cells_.load(key);
  if (!value && how.resets_counter && old && !old->has_register()) {
    return old->counter.empty() ? assign(key, std::nullopt, how.expiry)
                                : delete_counter(bucket, key, *old, how.expiry);
  }
  const Dot dot = begin_write(bucket);
  Cell cell;
  cell.tag = {how.stamp ? *how.stamp : causal_.draw_stamp(), dot};
  causal_.clock().observe(cell.tag.stamp);
  exposed_.add(cell.tag);
  cell.deletes = !value;
  if (value) cell.value = std::move(*value);
  if (old && old->has_register()) {
    // The clock has observed all that was applied. Only a correction lowers a timestamp.
    CAPSTAN_ASSERT(cell.tag > old->tag || (how.stamp && provisional_.dots().covers(old->tag.dot)));
    if (has_hidden_register(*old)) cells_.books().expired(old->tag.dot);
    cells_.books().superseded(old->tag.dot);
  } else if (const auto collected = cells_.books().revived(key)) {
    cells_.books().superseded(collected->dot);
  }
  Update update;
  update.deletes = cell.deletes;
  update.ends = how.expiry;
  update.stamp = cell.tag.stamp;
  if (old) cell.siblings = old->siblings;
  if (old && !old->counter.empty()) {
    cell.counter = old->counter;
    if (how.resets_counter) reset_counter(cell, dot, update);
  }
  finish_write(bucket, key, std::move(cell), old, update);
  return dot;
}

void LocalWriter::reset_counter(Cell& cell, const Dot& dot, Update& update) {
  for (const CounterSlot& slot : cell.counter.slots()) cells_.books().reset(slot.dot());
  cell.counter.reset(dot);
  update.counter = cell.counter;
}

Dot LocalWriter::delete_counter(Bucket bucket, const std::string& key, const Cell& old,
                                bool expiry) {
  const Dot dot = begin_write(bucket);
  Cell cell = old;
  Update update;
  update.counts = true;
  update.ends = expiry;
  update.stamp = causal_.draw_stamp();
  reset_counter(cell, dot, update);
  finish_write(bucket, key, std::move(cell), old, update);
  return dot;
}

void LocalWriter::reset(const std::string& key, const Counter& part, bool expiry) {
  merge_counter(key, part, true, expiry);
}

void LocalWriter::restore_slot(const std::string& key, const CounterSlot& slot) {
  CAPSTAN_ASSERT(slot.actor != causal_.actor());
  Counter part;
  part.take(slot);
  merge_counter(key, part, false, false);
}

// A sync finds a changed cell by a new dot. That dot must not look like an addition, so it goes
// into the local slot only if the slot is empty. Otherwise the siblings are written again.
void LocalWriter::merge_counter(const std::string& key, const Counter& part, bool resets,
                                bool expiry) {
  CAPSTAN_ASSERT(!part.empty() && takes_marks(key));
  const Bucket bucket = bucket_of(key);
  const Dot dot = begin_write(bucket);
  const std::optional<Cell> old = cells_.load(key);
  Cell cell = old.value_or(Cell{});
  if (const CounterSlot* own = cell.counter.find(dot.actor); own != nullptr && !own->live()) {
    cells_.books().superseded(own->dot());
  }
  if (resets) {
    cell.counter.remove(part);
  } else {
    cell.counter.merge(part);
  }
  bool holds_dot = cell.counter.leave_mark(dot);
  if (mutants::cleanup_adds && !std::exchange(holds_dot, true)) cell.counter.add(dot, 0);
  Update update;
  update.ends = expiry;
  update.counts = true;
  update.stamp = causal_.draw_stamp();
  if (holds_dot) update.counter.take(*cell.counter.find(dot.actor));
  for (const CounterSlot& slot : part.slots()) update.counter.take(*cell.counter.find(slot.actor));
  finish_write(bucket, key, std::move(cell), old, update);
  if (holds_dot) return;
  cells_.books().merged(dot);
  cells_.row_expiry().rewrite_marks(key);
}

Dot LocalWriter::add(const std::string& key, const Amount& by, CounterKind kind) {
  const std::optional<Cell> old = cells_.load(key);
  Cell cell = old ? *old : Cell();
  // A float or a wide total proves that some member has activated version 2.
  const bool stays_narrow = options_.cluster_version() < ClusterVersion::k2 &&
                            kind == CounterKind::kInteger && cell.counter.is_narrow();
  cell.counter.add(causal_.next_dot(), by, kind);
  if (stays_narrow && !cell.counter.is_narrow()) {
    // The sum becomes the register, and the counter restarts.
    const Dot dot = write(key, text_of(cell, key), {});
    cells_.row_expiry().move_ttl(key, content_of(old), dot);
    return dot;
  }
  if (trial_ != nullptr) {
    trial_->check_row(key, 0);
    return trial_store(key, cell);
  }
  const Bucket bucket = bucket_of(key);
  const Dot dot = begin_write(bucket);
  const CounterSlot* own = cell.counter.find(dot.actor);
  CAPSTAN_ASSERT(own->dot() == dot);
  static const Counter kNone;
  for (const CounterSlot& slot : (old ? old->counter : kNone).slots()) {
    if (!slot.live()) {
      cells_.books().superseded(slot.dot());
    } else if (slot.actor == dot.actor) {
      cells_.books().counted(slot.dot(), dot);
    }
  }
  // Its memory is reused. finish_write() packs it before the job can be suspended.
  thread_local Update update;
  update.counts = true;
  update.stamp = causal_.draw_stamp();
  if (update.counter.find(dot.actor) == nullptr) update.counter = {};
  update.counter.take(*own);
  finish_write(bucket, key, std::move(cell), old, update);
  return dot;
}

Dot LocalWriter::add_up_to(const std::string& key, const std::string& sum, CounterKind kind) {
  const Cell cell = cells_.load(key).value_or(Cell{});
  const std::optional<Amount> base = data::exact_value(base_of(cell), kind);
  // The result of INCRBYFLOAT is already rounded.
  const std::optional<Amount> target =
      kind == CounterKind::kScore ? data::exact_value(sum, kind) : Amount::parse(sum);
  if (!base || !target) return write(key, sum, {});
  return add(key, *target - *base - cell.visible_counter().value(), kind);
}

void LocalWriter::discard_additions(const std::string& key, const Dot& winner) {
  const std::optional<Cell> old = cells_.load(key);
  if (!old || (old->has_register() && !old->deletes)) {
    write(key, std::nullopt, {});
    return;
  }
  const Bucket bucket = bucket_of(key);
  const Dot dot = begin_write(bucket);
  Update update;
  update.counts = true;
  update.stamp = causal_.draw_stamp();
  if (options_.cluster_version() >= ClusterVersion::k2) update.lost_to = winner;
  for (const CounterSlot& slot : old->counter.slots()) {
    if (slot.live()) {
      cells_.books().addition_lost(key, slot.dot(), {update.stamp, winner});
    } else if (slot.actor == dot.actor) {
      cells_.books().superseded(slot.dot());
    }
  }
  Cell cell = *old;
  cell.counter.reset(dot);
  update.counter = cell.counter;
  finish_write(bucket, key, std::move(cell), old, update);
}

Dot LocalWriter::assign(const std::string& key, std::optional<std::string>&& value, bool expiry) {
  if (trial_ != nullptr) return trial_write(key, std::move(value), true);
  const Bucket bucket = bucket_of(key);
  const Dot dot = begin_write(bucket);
  const std::optional<Cell> old = cells_.load(key);
  Cell cell = old.value_or(Cell{});
  for (const Sibling& one : cell.siblings.all()) cells_.books().superseded(one.dot);
  Update update;
  update.beside = true;
  update.deletes = !value;
  update.ends = expiry;
  if (value) update.value = *value;
  update.stamp = causal_.draw_stamp();
  cell.siblings.assign(dot, std::move(value));
  finish_write(bucket, key, std::move(cell), old, update);
  return dot;
}

Dot LocalWriter::rewrite(const std::string& key, const Cell& cell, std::optional<Stamp> stamp) {
  return write(key, cell.deletes ? std::nullopt : std::optional(cell.value),
               {.resets_counter = false, .stamp = stamp});
}

Dot LocalWriter::expire(const std::string& key) {
  if (trial_ != nullptr) return trial_write(key, std::nullopt, false);
  std::optional<Cell> old = cells_.load(key);
  CAPSTAN_ASSERT(old && old->live());
  old->each_dot([&](const Dot& dot) { cells_.books().expired(dot); });
  // Only a register needs a backdated delete. Counters and siblings lose only observed writes.
  WriteOptions how{.expiry = true};
  if (old->has_register() && !mutants::end_wins) how.stamp = old->tag.stamp.just_after();
  cells_.give_back(key, *std::move(old));
  return write(key, std::nullopt, how);
}

void LocalWriter::remove_part(const std::string& key, const Cell& cell, const CellPart& part,
                              bool expiry) {
  if (part.empty()) return;
  if (trial_ != nullptr) {
    Cell rest = cell;
    rest.deletes |= part.has_register;
    rest.counter.remove(part.counter);  // the dot of a real write does not change what is read
    trial_store(key, rest);
    return;
  }
  Books& books = cells_.books();
  if (part.has_register && expiry) books.expired(cell.tag.dot);
  for (const CounterSlot& slot : part.counter.slots()) {
    expiry ? books.expired(slot.dot()) : books.reset(slot.dot());
  }
  // The delete of a register is backdated, so that every concurrent write wins over it.
  if (part.has_register) {
    write(key, std::nullopt,
          {.resets_counter = false, .stamp = cell.tag.stamp.just_after(), .expiry = expiry});
  }
  if (!part.counter.empty()) reset(key, part.counter, expiry);
}

LwwTag LocalWriter::begin_key_write(Bucket bucket, std::optional<Stamp> stamp) {
  if (trial_ != nullptr) return {trial_clock_.draw(causal_.time().now), causal_.next_dot()};
  const Dot dot = begin_write(bucket);
  const LwwTag tag{stamp ? *stamp : causal_.draw_stamp(), dot};
  causal_.clock().observe(tag.stamp);
  exposed_.add(tag);
  return tag;
}

void LocalWriter::finish_key_write(ByteView key, const KeyChanges& delta, Stamp stamp,
                                   bool is_expiry) {
  const Dot dot = causal_.next_dot();
  if (trial_ == nullptr) {
    batch_bytes_ += packer_.add(key, delta, stamp, is_expiry);
    batch_->last = dot.sequence;
  }
  causal_.add(dot);
}

void LocalWriter::set_follows_merge(bool follows) {
  close_batch();
  follows_merge_ = follows;
}

void LocalWriter::close_batch() {
  if (!batch_) return;
  batch_->packed = shared_bytes(packer_.finish(*batch_));
  const RecordKind kind = follows_merge_ ? RecordKind::kAfterMerge : RecordKind::kLocal;
  journal_.log_data(salvaged_row_.empty() ? head_of(kind) : head_brought_back(salvaged_row_),
                    batch_->packed);
  // A push precedes the disk write, and a crash between the two would restore the row again. The
  // peers therefore pull restored writes.
  if (salvaged_row_.empty() || mutants::salvage_pushed) pusher_.add(*std::move(batch_));
  batch_.reset();
  batch_bytes_ = 0;
}

void LocalWriter::close_batch_if_large() {
  if (batch_bytes_ >= batch_bytes_max(options_) / 8 && trial_ == nullptr) close_batch();
}

// Replay applies the parts of a request together, and the peers get them in one sync.
void LocalWriter::split_batch() {
  if (!mutants::split_batch_torn && !follows_merge_) {
    journal_.log_mark(mark_of(RecordKind::kInUse, batch_->origin, kBatchContinues));
  }
  mutants::split_batch_pushed ? close_batch() : cancel_pushes();
}

void LocalWriter::cancel_pushes() {
  close_batch();
  pusher_.discard_batches();
}

void LocalWriter::set_salvaged_row(std::string row) {
  close_batch();
  salvaged_row_ = std::move(row);
}

void LocalWriter::run_trial(RequestBudget& budget, const std::function<void()>& request) {
  VersionVector before = causal_.vector();
  cells_.begin_trial();
  trial_ = &budget;
  trial_clock_ = causal_.clock();
  request();
  trial_ = nullptr;
  cells_.end_trial();
  causal_.roll_back(std::move(before));
}

Dot LocalWriter::trial_write(const std::string& key, std::optional<std::string> value,
                             bool as_sibling) {
  // A peer rejects an update with a longer key, even a delete.
  trial_->check_row(key, value ? value->size() : 0);
  Cell cell;
  if (as_sibling) {
    cell.siblings.assign(causal_.next_dot(), std::move(value));
  } else {
    cell.tag.dot = causal_.next_dot();
    cell.deletes = !value;
    cell.value = std::move(value).value_or("");
  }
  return trial_store(key, cell);
}

Dot LocalWriter::trial_store(const std::string& key, const Cell& cell) {
  const Dot dot = causal_.next_dot();
  cells_.store_trial(key, cell);
  causal_.add(dot);
  return dot;
}

}  // namespace capstan::ap
