#include "ap/replica/remote_applier.h"

#include <algorithm>
#include <array>
#include <functional>
#include <set>
#include <span>
#include <utility>

#include "ap/replica/moment.h"
#include "ap/wire/mutants.h"
#include "ap/wire/packed.h"
#include "core/util/check.h"
#include "core/util/hash.h"
#include "datatypes/counter_text.h"
#include "datatypes/element.h"

namespace capstan::ap {

void RemoteApplier::receive(MemberId from, Delta&& delta) {
  if (!causal_.follows(delta) || !causal_.has_dependencies(delta)) {
    return buffer_.add(from, std::move(delta));
  }
  deliver(delta);
  drain_buffer();
}

void RemoteApplier::deliver(Delta& delta) {
  if (!merger_.accepts(delta)) return;  // a sync brings it
  cells_.row_expiry().before_merge(delta);
  writer_.close_batch();
  if (!delta.packed) delta.packed = shared_bytes(pack_delta(delta));
  apply(delta);
  merger_.finish();
  journal_.log_pushed(delta.packed);
  cells_.row_expiry().after_merge();
}

void RemoteApplier::drain_buffer() {
  buffer_.drain(causal_, [this](Delta& delta) { deliver(delta); });
}

void RemoteApplier::apply(Delta& delta) {
  CAPSTAN_ASSERT(causal_.follows(delta) && !writer_.has_batch());
  cells_.begin_bulk_write();
  std::array<ByteView, Memtable::kExpectedMax> prefetch;
  for (std::size_t i = 0; i < delta.updates.size(); ++i) {
    if (i % prefetch.size() == 0 && !keys_.is_active()) {
      const std::size_t count = std::min(prefetch.size(), delta.updates.size() - i);
      for (std::size_t n = 0; n < count; ++n) prefetch[n] = delta.updates[i + n].key;
      cells_.table().expect(Space::kCell, std::span(prefetch).first(count));
    }
    Update& update = delta.updates[i];
    const Bucket bucket = bucket_of(update.key);
    const Dot dot{delta.origin, update.sequence};
    if (causal_.context(bucket).covers(dot)) continue;
    if (update.state) {
      merger_.merge(delta, update);
      continue;
    }
    Cell cell;
    if (update.beside) {
      causal_.clock().observe(update.stamp);
      cell.siblings.assign(dot, update.deletes ? std::nullopt : std::optional(update.value));
    } else if (!update.counts) {
      cell.tag = {update.stamp, dot};
      cell.deletes = update.deletes;
      cell.value = std::move(update.value);
    }
    cell.counter = std::move(update.counter);
    if (update.counts && std::ranges::count(cell.counter.slots(), dot, &CounterSlot::dot) == 0) {
      cells_.books().merged(dot);  // a partial reset that no cell names
    }
    const Source source = update.ends ? Source::kExpiryDelta : Source::kDelta;
    merge(bucket, update.key, std::move(cell),
          {source,
           {delta.deps, find_ahead(delta.ahead, bucket)},
           dot,
           {update.stamp, update.lost_to}});
  }
  cells_.end_bulk_write();
  causal_.add(delta);
}

// Each part is one WAL record. Replay drops the parts unless the last one reached the disk.
void RemoteApplier::receive(const std::vector<SyncSlice>& parts, const SyncProgress& progress) {
  cells_.row_expiry().before_merge(parts);
  writer_.close_batch();
  std::vector<std::string> heads;
  for (const SyncSlice& part : parts) {
    SliceContext context{
        .vector = part.vector, .trimmed = part.trimmed, .forgotten = part.forgotten};
    const bool ends_read = &part == &parts.back(), ends_sync = ends_read && part.last;
    if (ends_sync) context.cover = progress.first_vector;
    if (ends_read && progress.listing) context.drops = find_collected(parts, progress);
    stale_.find_incoming(part, context.drops);
    std::ranges::sort(context.drops);
    context.merges = keys_.partial_merges().clocks_of(part);
    heads.push_back(head_of_slice(context));
    apply(part, context, progress.listing ? progress.deleted.get() : nullptr);
  }
  if (journal_.replaying()) return;  // for a reader of a stopped store
  merger_.finish();
  for (std::size_t i = 0; i < parts.size(); ++i) {
    journal_.log_data(std::move(heads[i]), parts[i].packed);
  }
  stale_.write_deletes();
  cells_.row_expiry().after_merge();
  drain_buffer();
}

void RemoteApplier::merge_key_part(const SyncSlice& part, const SyncProgress& progress) {
  CAPSTAN_ASSERT(part.cells.size() == 1 && part.cells.front().state->continues());
  writer_.close_batch();
  merger_.merge(part.cells.front(), part, part.vector, progress.deleted.get());
}

// Finds the local writes that the sender has seen but omits from a whole bucket. They were deleted
// there, and the tombstone has been collected. It also finds the stale writes among the others.
KeyDots RemoteApplier::find_collected(const std::vector<SyncSlice>& parts,
                                      const SyncProgress& progress) const {
  KeyDots out;
  std::set<Bucket> whole;
  std::set<std::uint64_t> differing;
  for (const SyncSlice& part : parts) {
    whole.insert(part.whole_buckets.begin(), part.whole_buckets.end());
    differing.insert(part.differing.begin(), part.differing.end());
  }
  if (whole.empty()) return out;
  std::map<ByteView, const CellState*> sent;
  for (const SyncSlice& part : parts) {
    for (const CellState& cell : part.cells) sent[cell.key] = &cell;
  }
  const SyncSlice& last = parts.back();
  for (const Bucket bucket : whole) {
    const BucketContext seen{last.vector, find_ahead(last.ahead, bucket)};
    for (const std::string& key : progress.listing->keys(bucket)) {
      const auto at = sent.find(key);
      const CellState* theirs = at == sent.end() ? nullptr : at->second;
      if (theirs == nullptr && last.compared && !differing.contains(xxh3(key))) continue;
      if (keys_.holds(key)) {
        const KeyHead::Writers writers = keys_.read(key)->head().writers();
        if (theirs == nullptr && !writers.empty()) {
          out.emplace_back(key, Dot{writers.front().actor, writers.front().last});
        }
        continue;
      }
      const std::optional<Cell> cell = cells_.load(key);
      if (!cell) continue;
      // The sender can hold a counter and have collected the slots of single actors.
      cell->each_dot([&](const Dot& dot) {
        const bool held = theirs != nullptr &&
                          (dot == cell->tag.dot ? bool(theirs->dot)
                                                : theirs->counter.find(dot.actor) != nullptr ||
                                                      theirs->siblings.find(dot) != nullptr);
        if (held) return;
        if (seen.covers(dot) ||
            (dot == cell->tag.dot && stale_.is_stale(key, *cell, *progress.deleted))) {
          out.emplace_back(key, dot);
        }
      });
      const Counter* other = theirs == nullptr ? nullptr : &theirs->counter;
      stale_.find_local_slots(key, cell->counter, other, seen, last, *progress.deleted, out);
    }
  }
  return out;
}

// Whether the local cell has the same register, but has freed its value.
bool RemoteApplier::lacks_value(const CellState& state) const {
  if (!state.dot || state.deletes) return false;
  const std::optional<Cell> cell = cells_.load(state.key);
  return cell && cell->tag.dot == state.dot && cell->deletes;
}

void RemoteApplier::apply(const SyncSlice& slice, const SliceContext& context,
                          const DeletedKeys* deleted) {
  CAPSTAN_ASSERT(!writer_.has_batch());
  const auto sender = [&](Bucket bucket) {
    return Sender{Source::kSlice, {context.vector, find_ahead(slice.ahead, bucket)}};
  };
  for (const CellState& state : slice.cells) {
    const Bucket bucket = bucket_of(state.key);
    if (bucket < slice.first_bucket || bucket > slice.end_bucket) continue;
    if (state.state) {
      merger_.merge(state, slice, context.vector, deleted);
      continue;
    }
    const auto saw = [seen = causal_.context(bucket)](const Dot& dot) { return seen.covers(dot); };
    const bool new_register = state.dot && !saw(state.dot);
    // A full sync can show an old copy that its mark was answered long ago.
    const bool may_unmark = slice.full && cells_.row_expiry().has_marks();
    if (!new_register && !may_unmark &&
        std::ranges::all_of(state.counter.slots(), saw, &CounterSlot::dot) &&
        std::ranges::all_of(state.siblings.all(), saw, &Sibling::dot)) {
      continue;
    }
    Cell cell;
    if (!context.drops.empty() &&
        std::ranges::binary_search(context.drops, std::pair(state.key, state.dot))) {
      stale_.discard_register(state.key, {state.stamp, state.dot}, state.value);
    } else if (new_register || (cells_.row_expiry().has_marks() && lacks_value(state))) {
      cell.tag = {state.stamp, state.dot};
      cell.deletes = state.deletes;
      cell.value = state.value;
    }
    cell.counter = state.counter;
    if (!context.drops.empty()) stale_.discard_slots(state.key, cell.counter, context.drops);
    cell.siblings = state.siblings;
    merge(bucket, state.key, std::move(cell), sender(bucket));
  }
  for (const auto& [key, dot] : context.drops) {
    keys_.holds(key) ? merger_.merge_absent(key, slice, context.vector, deleted)
                     : drop(key, dot, sender(bucket_of(key))(dot));
  }
  causal_.add(slice, context.vector, context.cover);
  stability_.raise_horizon(context.trimmed, context.forgotten);
  if (slice.last && !mutants::deleted_keys_ignored) {
    cells_.books().deletes().merge(*deleted_keys_of(slice));
  }
}

// Removes one write from a cell. The sender has either deleted it, or it is stale.
void RemoteApplier::drop(const std::string& key, const Dot& dot, bool sender_saw) {
  if (dot.sequence == StaleWrites::kLateAddition) return stale_.discard_addition(key, dot.actor);
  const std::optional<Cell> cell = cells_.load(key);
  if (!cell) return;
  Cell rest = *cell;
  if (rest.tag.dot == dot) {
    if (!sender_saw) stale_.discard_register(key, rest.tag, rest.value);
    rest.tag = {};
    rest.deletes = false;
    rest.value.clear();
  }
  if (!sender_saw) stale_.discard_slots(key, rest.counter, {{key, dot}});
  rest.counter.drop([&](const CounterSlot& slot) { return slot.dot() == dot; });
  rest.siblings.drop([&](const Sibling& one) { return one.dot == dot; });
  if (rest.empty()) {
    cells_.erase(bucket_of(key), key, *cell);
  } else if (rest.has_register() != cell->has_register() || rest.counter != cell->counter ||
             rest.siblings != cell->siblings) {
    cells_.store(bucket_of(key), key, std::move(rest), cell);
  }
}

// The caller has left out an incoming register that this replica has seen.
void RemoteApplier::merge(Bucket bucket, const std::string& key, Cell&& incoming,
                          const Sender& sender) {
  static const Cell kAbsent;
  const std::optional<Cell> old = cells_.load(key);
  const Cell& local = old ? *old : kAbsent;
  const auto saw = [&](const Dot& dot) { return causal_.context(bucket).covers(dot); };
  const bool is_sync = sender.source == Source::kSlice;
  const bool is_renewed = cells_.row_expiry().before_join(
      key, local, incoming,
      {is_sync, !is_sync && sender.write.actor.node == causal_.node(), std::cref(sender)});
  if (!mutants::old_slots_return) drop_collected_slots(local, incoming, saw);
  CellMerge merged = merge_cell(
      local, incoming, [&](const Dot& dot) { return !mutants::siblings_return && saw(dot); },
      sender, {.whole_state = sender.source == Source::kSlice, .local_node = causal_.node()});
  if (incoming.has_register()) causal_.clock().observe(incoming.tag.stamp);
  const bool loses_renewed = is_renewed && merged.outcome == RegisterMerge::kSuperseded;
  note_register(key, loses_renewed ? RegisterMerge::kLocalLost : merged.outcome, local, incoming,
                sender);
  note_counter(key, local.counter, incoming.counter, sender);
  for (const Sibling& one : local.siblings.all()) {
    if (merged.siblings.find(one.dot) == nullptr) note_replaced(one.dot, sender.source);
  }
  if (!merged.changed) return;
  const bool expiry = sender.source == Source::kExpiryDelta;
  const auto cause = expiry ? CellStore::Cause::kExpiry : CellStore::Cause::kWrite;
  if (local.marked && incoming.has_register() && incoming.tag.dot == local.tag.dot) {
    merged.outcome = RegisterMerge::kSuperseded;  // by the same write, with its value
  }
  Cell result = std::move(merged).result(local, std::move(incoming));
  if (!result.counter.empty()) note_hidden_increments(key, result);
  cells_.store(bucket, key, std::move(result), old, cause);
}

// A delta whose writer had seen the local write replaced exactly that write, because this replica
// has seen all that the writer had. A slice proves less: its cell can be a later successor.
void RemoteApplier::note_replaced(const Dot& dot, Source source) {
  if (source == Source::kDelta) cells_.books().superseded(dot);
  if (source == Source::kExpiryDelta) cells_.books().expired(dot);
}

// The origin of a lost write has its expiry time, so at least its conflict log keeps it.
std::int64_t RemoteApplier::deadline_of(const std::string& key, const Cell& loser) const {
  if (is_element(key) || !cells_.expiries().any()) return 0;
  return lost_deadline(key, loser, cells_.load(expiry_name(key)).value_or(Cell()));
}

// A value that is no number hides the concurrent increments. Only their writer knows that a slot
// has its final sum, unless it has retired.
void RemoteApplier::note_hidden_increments(const std::string& key, const Cell& cell) {
  if (!content_of(cell) || cell.marked || mutants::hidden_increment_unlisted) return;
  for (const CounterSlot& slot : cell.counter.slots()) {
    const bool is_final = slot.actor.node == causal_.node() ||
                          (!journal_.replaying() && stability_.is_retired(slot.actor));
    if (!is_final || !slot.live() || slot.value() == 0) continue;
    if (slot.kind == CounterKind::kScore || data::exact_value(cell.value, CounterKind::kFloat)) {
      return;
    }
    cells_.books().increment_lost(key, slot.dot(), data::counter_text("0", slot.value(), slot.kind),
                                  cell);
  }
}

void RemoteApplier::note_register(const std::string& key, RegisterMerge outcome, const Cell& local,
                                  const Cell& incoming, const Sender& sender) {
  switch (outcome) {
    case RegisterMerge::kUnchanged:
      return;
    case RegisterMerge::kIncomingLost:
      return cells_.books().lost(key, incoming, local, deadline_of(key, incoming));
    case RegisterMerge::kLocalLost:
      return cells_.books().lost(key, local, incoming, deadline_of(key, local));
    case RegisterMerge::kSuperseded:
      return note_replaced(local.tag.dot, sender.source);
    case RegisterMerge::kCreated:
      break;
  }
  const std::optional<LwwTag> collected = cells_.books().revived(key);
  if (!collected) return;
  // A writer that had not seen the collected delete did not supersede it. The delete is then lost,
  // and the writer's replica recorded that when it merged the two.
  if (sender.source != Source::kSlice && sender(collected->dot)) {
    cells_.books().superseded(collected->dot);
  }
  if (incoming.tag < *collected && !incoming.deletes && !journal_.replaying()) {  // violates I9
    ++resurrections_;
    journal_.report_revived(key_of_row(key));
  }
}

// From any source, a slot shows which local increments a reset had seen, and whether a later
// increment includes them. A new increment supersedes the resets that it had seen, and a new reset
// those of its own actor.
void RemoteApplier::note_counter(const std::string& key, const Counter& local,
                                 const Counter& incoming, const Sender& sender) {
  Books& books = cells_.books();
  for (const CounterSlot& ours : local.slots()) {
    if (sender.source == Source::kSlice) break;
    const CounterSlot* theirs = incoming.find(ours.actor);
    const bool replaced = incoming.live() || (theirs != nullptr && theirs->last > ours.last);
    if (replaced && !ours.live() && sender(ours.dot())) books.superseded(ours.dot());
  }
  for (const CounterSlot& theirs : incoming.slots()) {
    const CounterSlot* ours = local.find(theirs.actor);
    if (ours == nullptr || !ours->live() || theirs.begun < ours->begun) continue;
    const Sequence reset =
        theirs.begun == ours->begun ? std::min(theirs.seen, ours->last) : ours->last;
    if (reset > ours->seen) {
      const Dot dot{theirs.actor, reset};
      if (sender.lost_to.dot) {
        books.addition_lost(key, dot, sender.lost_to);
      } else {
        sender.source == Source::kExpiryDelta ? books.expired(dot) : books.reset(dot);
      }
    }
    if (theirs.actor.node == causal_.node() && reset < ours->last && theirs.last > ours->last) {
      books.counted(ours->dot(), theirs.dot());
    }
  }
}

}  // namespace capstan::ap
