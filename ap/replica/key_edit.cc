#include "ap/replica/key_edit.h"

#include <algorithm>
#include <set>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/replica/key_ledger.h"
#include "core/util/sliced_task.h"
#include "datatypes/databases.h"

namespace capstan::ap {
namespace {

// Most garbage is stable by then, so that one visit removes it.
constexpr std::int64_t kFirstVisitMs = 250;

// Each start of each member is an actor, and a head lists those that have written the key.
bool lists_many_deleted_actors(const KeyHead& head) {
  constexpr std::ptrdiff_t kDeletedActorsMax = 3;
  const auto is_deleted = [](const KeyHead::Writer& one) { return one.cleared == one.last; };
  return std::ranges::count_if(head.writers(), is_deleted) > kDeletedActorsMax;
}

bool has_unverified_expiry(const KeyHead& head) {
  return std::ranges::any_of(head.ttls(), &KeyTtl::is_unverified_expiry);
}

std::int64_t due_time(const KeyHead& head, const KeyTtl* deciding) {
  std::int64_t due = deciding != nullptr ? deciding->deadline : KeyTtl::kNoDeadline;
  for (const KeyTtl& ttl : head.ttls()) {
    if (ttl.is_unverified_expiry()) due = std::min(due, ttl.deadline);
  }
  return due;
}

std::uint64_t client_bytes(const StoredKey& key, const DotSpans& visible, const CellTally& tally) {
  if (tally.count == 0 || is_element(key.name())) return 0;
  const bool is_string = !key.cells().has_elements() || key.cells().has_own_cell(visible);
  return tally.bytes + (is_string ? key.name().size() : 0);
}

// Whether a client can tell the two apart, by their contents or by the write that made them.
bool is_rewritten(const KeyCell& was, const DotSpans& was_visible, const KeyCell& is,
                  const DotSpans& visible) {
  if (was.reg.tag != is.reg.tag && is.reg.is_shown(visible)) return true;
  if (was.slots.empty() && is.slots.empty()) {
    return was.reg.is_shown(was_visible) != is.reg.is_shown(visible);
  }
  const auto shown = [](const KeyCell& cell, const DotSpans& spans) {
    std::vector<Dot> writes;
    if (cell.reg.is_shown(spans)) writes.push_back(cell.reg.tag.dot);
    for (const KeySlot& slot : cell.slots) {
      if (slot.floor(spans) < slot.last) writes.push_back(slot.dot());
    }
    return writes;
  };
  return shown(was, was_visible) != shown(is, visible) ||
         was.read_counter(was_visible) != is.read_counter(visible);
}

KeyEvents::How how_of(const KeyCell& was, const KeyCell& is, const DotSpans& visible,
                      bool is_expiry) {
  using enum KeyEvents::How;
  if (!is.exists(visible)) return is_expiry ? kEnded : kErased;
  return is.reg.is_shown(visible) && is.reg.tag != was.reg.tag ? kPut : kAdded;
}

}  // namespace

std::int64_t due_time(const StoredKey& key) {
  return due_time(key.head(), key.head().deciding_ttl(key.cells().get(kOwnCell).reg));
}

KeyEdit::Entry KeyEdit::Entry::of(const StoredKey& key, const DotSpans& visible) {
  if (key.notes().has_old_rows) return {};
  const CellTally tally = key.cells().tally(visible);
  Entry entry{key.digest(tally), tally.count, client_bytes(key, visible, tally)};
  if (key.head().ttls().empty()) return entry;
  const KeyTtl* ttl = key.head().deciding_ttl(key.cells().get(kOwnCell).reg);
  if (ttl != nullptr && entry.cells > 0) entry.deadline = ttl->deadline;
  entry.due = due_time(key.head(), ttl);
  return entry;
}

KeyEdit::KeyEdit(KeyStore& store, ByteView key, Cause cause)
    : store_(store),
      key_(store.open_for_change(key, cause.source == Source::kConversion)),
      bucket_(bucket_of_hash(key_->name_hash())),
      cause_(cause),
      seen_(key_->head().seen()),
      visible_(key_->head().visible()),
      entry_(Entry::of(*key_, visible_)),
      had_garbage_(key_->notes().has_garbage()),
      events_before_(store.cells_.key_events().size()) {
  CAPSTAN_ASSERT(cause.before != nullptr || !store.partial_.has(key) || store.journal_.replaying());
  if (cause.before != nullptr) last_read_ = cause.before->visible();
  if (has_unverified_expiry(key_->head())) retained_ = key_->head().retained();
  if (!is_announced() || !store_.cells_.key_events().wanted()) return;
  announced_visible_ = visible_;
  announced_elements_ = entry_.cells - (key_->cells().get(kOwnCell).exists(visible_) ? 1 : 0);
}

bool KeyEdit::is_announced() const {
  return cause_.source < Source::kUpkeep && !store_.is_trial_ && !store_.journal_.replaying();
}

void KeyEdit::note() {
  const std::span<KeyPages::Replaced> replaced = key_->replaced();
  const bool announces = is_announced() && store_.cells_.key_events().wanted();
  if (replaced.empty() && !announces) return;
  const DotSpans& visible = key_->head().visible();
  if (announces) announce(replaced, visible);
  KeyLedger ledger(store_.cells_.books(), *key_, last_read(), visible, store_.causal_.node());
  for (KeyPages::Replaced& old : replaced) {
    const KeyCell& cell = key_->cells().get(old.element);
    if (key_->notes().has_score_tree) order_.replaced(old, visible_);
    if (cause_.source == Source::kConversion) continue;
    if (store_.is_trial_) {
      if (old.element == kOwnCell && !own_) own_ = std::move(old.cell);
      continue;
    } else if (cause_.source == Source::kUpkeep) {
      store_.collected_ = std::max(store_.collected_, ledger.collected(old, cell));
    } else if (cause_.source != Source::kSnapshot) {
      if (ledger.replaced(old, cell, cause_.saw, cause_.source == Source::kSlice) &&
          cause_.saw != nullptr && !store_.journal_.replaying()) {
        store_.revived_.push_back({std::string(key_->name()), old.element, cell.reg.tag.dot});
      }
    }
    has_changed_cells_ = true;
    store_.cells_.note_changed(key_->name(), old.element);
    if (old.element == kOwnCell) {
      if (!own_) own_ = std::move(old.cell);
      continue;
    }
    has_tombstones_ |= cell.reg.deletes || std::ranges::any_of(cell.slots, &KeySlot::is_removed);
    has_hidden_cells_ |= cell.reg.is_value() && !cell.reg.is_shown(visible);
    has_hidden_cells_ |= std::ranges::any_of(cell.slots, [&](const KeySlot& slot) {
      return !slot.is_removed() && !visible.contains(slot.dot());
    });
  }
  if (!replaced.empty() && key_->cells().may_have(static_cast<char>(DataType::kSketch))) {
    store_.table_.summaries().erase(collection_name(key_->name(), DataType::kSketch));
  }
  key_->forget_replaced();
}

// A new head precedes the cells. The key's own cell is announced at the end, so that SET is not
// also a delete.
void KeyEdit::announce(std::span<const KeyPages::Replaced> replaced, const DotSpans& visible) {
  KeyEvents& events = store_.cells_.key_events();
  const KeyPages& cells = key_->cells();
  const DotSpans before = std::exchange(announced_visible_, visible);
  const std::uint64_t elements =
      cells.count(visible) - (cells.get(kOwnCell).exists(visible) ? 1 : 0);
  std::uint64_t size = elements;
  for (const KeyPages::Replaced& old : replaced) {
    if (old.element == kOwnCell) continue;
    size = size + (old.cell.exists(visible) ? 1 : 0) -
           (cells.get(old.element).exists(visible) ? 1 : 0);
  }
  const std::uint64_t old_size = std::exchange(announced_elements_, elements);
  if (is_element(key_->name())) {
    const bool is_marker = key_->name().starts_with(marker_keys()) && !replaced.empty();
    if (is_marker && cells.get(replaced.back().element).exists(visible)) {
      events.given_moment(key_->name().substr(expiry_set().size()), true);
    }
    return;
  }
  if (size > 0 && !key_mutants::new_head_unannounced) {
    announce_head(replaced, before, visible, old_size);
  } else if (size == 0 && old_size > 0) {
    events.removed(key_->name(), cause_.is_expiry || !key_->head().cleared().covers(seen_));
  }
  for (const auto& [element, was] : replaced) {
    const KeyCell& is = cells.get(element);
    if (element == kOwnCell || !is_rewritten(was, visible, is, visible)) continue;
    const bool existed = was.exists(visible);
    size = size + (is.exists(visible) ? 1 : 0) - (existed ? 1 : 0);
    events.changed(row_at(key_->name(), element), existed, how_of(was, is, visible, false), size);
  }
}

// Announces the stored elements that a new head shows or hides, if some element remains. The shown
// ones come first, so that no event finds the collection empty.
void KeyEdit::announce_head(std::span<const KeyPages::Replaced> replaced, const DotSpans& before,
                            const DotSpans& visible, std::uint64_t size) {
  DotSpans changed = before.without(visible);
  for (const DotSpan& span : visible.without(before)) {
    changed.add({span.actor, span.after, std::min(span.last, seen_.of(span.actor))});
  }
  if (changed.empty()) return;
  std::set<ByteView> is_replaced;
  for (const KeyPages::Replaced& old : replaced) is_replaced.insert(old.element);
  for (const bool shows : {true, false}) {
    const auto announce_cell = [&](ByteView element, const KeyCell& cell) {
      SlicedTask::count_work();
      if (element == kOwnCell || cell.exists(visible) != shows ||
          !is_rewritten(cell, before, cell, visible)) {
        return;
      }
      const bool existed = cell.exists(before);
      size = size + (shows ? 1 : 0) - (existed ? 1 : 0);
      store_.cells_.key_events().changed(row_at(key_->name(), element), existed,
                                         how_of(existed ? cell : KeyCell(), cell, visible, false),
                                         size);
    };
    for (const KeyPages::Replaced& old : replaced) announce_cell(old.element, old.cell);
    key_->cells().scan(
        {}, [&](const CellSummary& some) { return some.live.intersects(changed); },
        [&](ByteView element, const KeyCell& cell) {
          if (!is_replaced.contains(element)) announce_cell(element, cell);
          return true;
        });
  }
}

void KeyEdit::update_string(const DotSpans& visible, Revision revision) {
  KeyNotes& notes = key_->notes();
  if (!own_ && notes.version == 0 && !key_->cells().get(kOwnCell).exists(visible)) return;
  const KeyCell& is = key_->cells().get(kOwnCell);
  const KeyCell& was = own_ ? *own_ : is;
  const bool existed = notes.version > 0, exists = is.exists(visible);
  if (existed == exists && (!exists || !is_rewritten(was, last_read(), is, visible))) return;
  const KeyNotes old = notes;
  notes.create = existed ? old.create : revision;
  notes.mod = revision;
  notes.version = exists ? old.version + 1 : 0;
  if (!store_.is_trial_) store_.cells_.note_changed(key_->name(), kOwnCell);
  if (!is_announced()) return;
  std::string old_text, new_text;
  const Changes::Version before{
      existed ? text_of(was, kOwnCell, last_read(), old_text) : ByteView(), old.create, old.mod,
      old.version};
  const Changes::Version after{exists ? text_of(is, kOwnCell, visible, new_text) : ByteView(),
                               notes.create, notes.mod, notes.version};
  store_.journal_.changes().add_versions(revision, key_->name(), existed ? &before : nullptr,
                                         exists ? &after : nullptr);
  if (!store_.cells_.key_events().wanted()) return;
  const bool is_expiry =
      cause_.is_expiry || (is.reg.is_value() && !key_->head().is_cleared(is.reg.tag.dot));
  const KeyEvents::How how = how_of(existed ? was : KeyCell(), is, visible, is_expiry);
  store_.cells_.key_events().changed(key_->name(), existed, how, 0);
}

void KeyEdit::update_index() {
  for (const KeyHead::Writer& one : key_->head().writers()) {
    const Sequence before = seen_.of(one.actor);
    if (before == one.last || is_beginning({one.actor, one.last})) continue;
    if (before) store_.cells_.unindex_key(bucket_, {one.actor, before});
    store_.cells_.index_key(bucket_, {one.actor, one.last}, key_->name());
  }
  if (seen_.empty() != key_->is_empty()) {
    store_.cells_.update_listings(bucket_, std::string(key_->name()), seen_.empty(), true);
  }
}

void KeyEdit::update_totals(const Entry& now) {
  KeyStore::Totals& totals = store_.totals_;
  store_.cells_.replace_digest(bucket_, entry_.digest, now.digest);
  std::int64_t& scheduled = key_->notes().scheduled;
  if (now.due < scheduled || now.due == KeyTtl::kNoDeadline || cause_.source == Source::kUpkeep) {
    store_.schedule_.move_deadline(key_->name(), std::exchange(scheduled, now.due), now.due);
  }
  const auto change = [](bool was, bool is) { return (is ? 1 : 0) - (was ? 1 : 0); };
  const auto add = [](std::uint64_t& total, int by) { total += static_cast<std::uint64_t>(by); };
  const int garbage = change(had_garbage_, key_->notes().has_garbage() && !key_->is_empty());
  add(totals.with_garbage, garbage);
  add(totals.with_garbage_in[bucket_], garbage);
  if (is_element(key_->name())) return;
  const int keys = change(entry_.cells > 0, now.cells > 0);
  const int expiring =
      change(entry_.deadline != KeyTtl::kNoDeadline, now.deadline != KeyTtl::kNoDeadline);
  add(totals.keys, keys);
  add(totals.expiring, expiring);
  totals.bytes += now.bytes - entry_.bytes;
  if (keys < 0 && is_announced()) count_removal();
  if (in_database_area(key_->name()))
    count_database_key(store_.table_, key_->name(), keys, expiring);
}

void KeyEdit::count_removal() {
  const KeyHead& head = key_->head();
  const auto is_new_eviction = [this](const KeyHead::Writer& one) {
    return one.mark == KeyMark::kEviction && !seen_.covers({one.actor, one.marked});
  };
  if (std::ranges::any_of(head.writers(), is_new_eviction)) {
    ++store_.totals_.evicted;
    store_.cells_.key_events().report_as_evicted(events_before_);
  } else if (!head.visible().intersects(visible_) && !head.cleared().covers(seen_)) {
    ++store_.totals_.expired;
  }
}

void KeyEdit::schedule_garbage(const Entry& now) {
  if (key_->is_empty()) return;
  const KeyHead& head = key_->head();
  const DotSpans retained = head.retained();
  const DotSpans hidden = retained_.value_or(visible_).without(retained);
  const KeyCell& own = key_->cells().get(kOwnCell);
  const bool hides_own = (own.reg.value && !retained.contains(own.reg.tag.dot)) ||
                         (own_ && std::ranges::any_of(own.slots, [&](const KeySlot& slot) {
                            return !retained.contains(slot.dot());
                          }));
  const bool hides = has_hidden_cells_ || hides_own ||
                     (!hidden.empty() && hidden.intersects(key_->cells().summary().live));
  const bool has_garbage = has_tombstones_ || now.cells == 0 || own.reg.deletes ||
                           (own_ && std::ranges::any_of(own.slots, &KeySlot::is_removed)) ||
                           lists_many_deleted_actors(head);
  KeyNotes& notes = key_->notes();
  notes.has_hidden_values |= hides;
  if (key_->upkeep().has_reservation() && !std::exchange(notes.awaits_sync, true)) {
    store_.schedule_.visit_after_sync(key_->name());
  }
  // The visit of a standby is late, and this can be the write that it has waited for.
  const bool has_waited = std::exchange(notes.awaits_first_member, false);
  if (!has_waited && (notes.awaits_time || !(hides || (has_garbage && !notes.awaits_write))))
    return;
  notes.awaits_time = true;
  store_.schedule_.visit_at(key_->name(), store_.clock().now + kFirstVisitMs);
}

// The change index has the key already, and no snapshot sees a difference.
void KeyEdit::count_converted(const DotSpans& visible) {
  if (key_->notes().has_old_rows) return;
  const Entry now = Entry::of(*key_, visible);
  const CellSummary cells = key_->cells().summary();
  has_tombstones_ = !cells.tombstones.empty();
  has_hidden_cells_ = !visible.contains(cells.live);
  schedule_garbage(now);
  update_totals(now);
}

void KeyEdit::commit() {
  note();
  StoredKey& key = *key_;
  const DotSpans& visible = key.head().visible();
  order_.update(store_.table_, key, {visible_, seen_});
  if (key.cells().may_have(static_cast<char>(DataType::kSketch))) {
    store_.table_.summaries().erase(collection_name(key.name(), DataType::kSketch));
  }
  // Upkeep is not logged, so it must not take a revision.
  const bool is_replicated =
      !key.head().is_covered_by(seen_) || cause_.before != nullptr ||
      (cause_.source != Source::kUpkeep && (has_changed_cells_ || visible != visible_));
  if (cause_.source == Source::kConversion) {
    if (!store_.is_trial_) count_converted(visible);
  } else if (store_.is_trial_) {
    const std::uint64_t bytes = client_bytes(key, visible, key.cells().tally(visible));
    store_.trial_growth_ += static_cast<std::int64_t>(bytes - entry_.bytes);
    if (is_replicated) {
      key.notes().changed = store_.trial_revision_ = next(store_.trial_revision_);
      if (!key_mutants::trial_keeps_revisions) update_string(visible, key.notes().changed);
    }
  } else {
    const Entry now = Entry::of(key, visible);
    store_.cells_.snapshots().before_change(bucket_, key, seen_, is_replicated || cause_.continues);
    if (cause_.continues) {
      key.notes().changed = next(store_.cells_.revision());
    } else if (is_replicated) {
      key.notes().changed = store_.cells_.next_revision();
      update_string(visible, key.notes().changed);
    }
    const bool has_new_ttl = now.deadline != entry_.deadline && now.cells > 0 &&
                             !key.head().ttls().empty() && !is_element(key.name());
    if (has_new_ttl && is_announced()) {
      store_.cells_.key_events().given_moment(key.name(), now.deadline == KeyTtl::kNoDeadline);
    }
    if (now.deadline != entry_.deadline || visible != visible_) {
      store_.cells_.note_changed_head(key, visible_, visible);
    }
    if (cause_.source < Source::kUpkeep) schedule_garbage(now);
    update_index();
    update_totals(now);
    if (key.is_empty()) {
      Revision& last = store_.collected_at_[key.name_hash() % store_.collected_at_.size()];
      last = std::max(last, key.notes().changed);
    }
  }
  store_.may_have_markers_ |= is_element(key.name()) && key.name().starts_with(marker_keys());
  key.save();
  std::erase(store_.open_, key_);
}

}  // namespace capstan::ap
