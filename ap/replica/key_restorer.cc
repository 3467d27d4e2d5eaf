#include "ap/replica/key_restorer.h"

#include <algorithm>

#include "ap/key/mutants.h"
#include "ap/key/row_place.h"
#include "ap/replica/key_ledger.h"
#include "ap/replica/late_write.h"
#include "ap/replica/unstamped_deletes.h"
#include "ap/wire/mutants.h"
#include "datatypes/data_removals.h"

namespace capstan::ap {

KeyRestorer::KeyRestorer(const Parts& parts, const std::string& key, const KeyState& salvaged,
                         const HasMoved& has_moved)
    : parts_(parts),
      key_(key),
      salvaged_(salvaged),
      has_moved_(has_moved),
      seen_(parts.causal.context(bucket_of(key)).vector()),
      view_(salvaged.head, salvaged.cells, parts.keys.clock()) {}

bool KeyRestorer::is_unseen(const Dot& write) const {
  return !seen_.covers(write) && !has_moved_(write);
}

// Several replicas can be corrupted at once, and each restores its own writes.
bool KeyRestorer::is_missing(const Dot& write) const {
  return is_unseen(write) && !parts_.peers.has_node(write.actor.node);
}

KeyCell KeyRestorer::current(ByteView element) const {
  return parts_.keys.read(key_)->cells().get(element);
}

DotSpans KeyRestorer::visible_now() const {
  return parts_.keys.read(key_)->view(parts_.keys.clock()).visible();
}

// An expiry in the salvaged key loses to a renewal that it has not seen.
bool KeyRestorer::is_renewed(const Dot& write) const {
  const auto holds = [&, seen = salvaged_.head.seen()](const KeyTtl& ttl) {
    return !seen.covers(ttl.dot) && ttl.held.contains(write);
  };
  return std::ranges::any_of(parts_.keys.read(key_)->head().ttls(), holds) &&
         !key_mutants::salvaged_expiry_beats_renewal;
}

void KeyRestorer::restore() {
  const auto has_unseen = [this](const KeyHead::Writer& one) {
    return is_unseen({one.actor, one.last});
  };
  if (std::ranges::none_of(salvaged_.head.writers(), has_unseen)) return;
  repeat_deletes();
  for (const auto& [element, cell] : salvaged_.cells) {
    for (const KeySlot& slot : cell.slots) {
      report_undone_removal(element, slot);
      repeat_removal(element, slot);
    }
    if (cell.reg.tag.dot) restore_register(element, cell.reg);
    for (const KeySlot& slot : cell.slots) restore_slot(element, slot);
  }
  restore_ttl();
  parts_.editor.finish();
}

// What a deadline of the salvaged key has ended goes too, unless a peer has renewed the key. A
// salvaged key joins several versions, so only its TTLs tell which writes have ended with them.
VersionVector KeyRestorer::deleted_writes() const {
  const KeyHead& head = salvaged_.head;
  VersionVector gone = head.cleared();
  const std::shared_ptr<const StoredKey> now = parts_.keys.read(key_);
  const auto is_known = [seen = head.seen()](const KeyTtl& ttl) { return seen.covers(ttl.dot); };
  if (std::ranges::all_of(now->head().ttls(), is_known)) {
    const bool has_ended = view_.visible() != head.visible() && view_.visible().empty();
    gone.join(head.hidden_prefix());
    if (has_ended && key_mutants::salvaged_deadline_ends_all) gone.join(head.seen());
    for (const KeyTtl& ttl : head.ttls()) {
      if (!has_ended) break;
      for (const DotSpan& span : ttl.held) gone.raise(span.actor, span.last);
    }
  }
  const DotSpans left = DotSpans(gone).without(DotSpans(now->head().cleared()));
  return left.intersects(now->cells().summary().live) ? gone : VersionVector();
}

void KeyRestorer::repeat_deletes() {
  const VersionVector gone = deleted_writes();
  VersionVector in_head;
  for (const auto& [actor, last] : gone.entries()) {
    splits_counter({actor, last}) ? delete_from_cells({actor, last}) : in_head.raise(actor, last);
  }
  if (!in_head.empty()) parts_.editor.delete_writes(key_, in_head);
}

// A new edge inside a slot would violate C2 of crdt/key/cell.h. The replicas have kept different
// totals before it, so they would read different sums.
bool KeyRestorer::splits_counter(const Dot& last) const {
  const std::shared_ptr<const StoredKey> now = parts_.keys.read(key_);
  const KeyHead& head = now->head();
  if (head.is_cleared(last) || last.sequence >= head.writer(last.actor).last ||
      std::ranges::count(head.edges(), last) > 0 || key_mutants::salvaged_delete_lacks_total) {
    return false;
  }
  bool splits = false;
  now->cells().scan(
      {}, [](const CellSummary& /*all*/) { return true; },
      [&](ByteView, const KeyCell& cell) {
        const KeySlot* slot = cell.find(last.actor);
        splits = slot != nullptr && !slot->totals.empty() &&
                 slot->increments().after < last.sequence && last.sequence < slot->last;
        return !splits;
      });
  return splits;
}

// Deletes an actor's writes up to `last` one by one.
void KeyRestorer::delete_from_cells(const Dot& last) {
  const auto is_deleted = [&](const Dot& write) {
    return write.actor == last.actor && write.sequence <= last.sequence;
  };
  const DotSpans visible = visible_now();
  const KeyState now = [key = parts_.keys.read(key_)] {
    return whole_key(key->head(), key->cells());
  }();
  for (const auto& [element, cell] : now.cells) {
    if (cell.reg.is_shown(visible) && is_deleted(cell.reg.tag.dot)) {
      parts_.editor.restamp(key_, element, std::nullopt, cell.reg.tag.stamp);
    }
    const KeySlot* slot = cell.find(last.actor);
    if (slot == nullptr || slot->floor(visible) == slot->last) continue;
    const bool has_grown = !is_deleted(slot->dot());
    const KeySlot* seen = has_grown ? salvaged_.cells.get(element).find(last.actor) : slot;
    if (seen == nullptr || seen->begun != slot->begun) continue;
    KeySlot removal = *seen;
    for (const KeySlot::Total& total : seen->totals) {
      if (total.at <= last.sequence) removal.removed = std::max(removal.removed, total.at);
    }
    if (!has_grown) removal.removed = slot->last;
    repeat_removal(element, removal);
  }
}

void KeyRestorer::restore_register(const std::string& element, const KeyRegister& reg) {
  // A peer can crash before it stores a write that has replaced an acknowledged one here.
  const bool origin_lacks_it = is_unseen(reg.tag.dot) && !mutants::peer_register_dropped &&
                               parts_.stability.is_retired(reg.tag.dot.actor);
  const KeyRegister now = current(element).reg;
  if (!is_missing(reg.tag.dot) && !origin_lacks_it) return;
  // A hidden value still replaces the older ones.
  const bool is_value = reg.value && reg.is_shown(view_.visible());
  const bool is_rival_shown = now.is_shown(visible_now());
  if (reg.is_value() && !is_value && !is_rival_shown) return;
  const Stamp collected = parts_.books.deletes().until(row_at(key_, element), false);
  const bool is_restored = now.tag.stamp == reg.tag.stamp && now.deletes == !is_value &&
                           (!is_value || !now.value || now.value == reg.value);
  using enum LateWrite::Kind;
  const Verdict verdict = verdict_on({.kind = is_value ? kValue : kDelete,
                                      .is_known = is_restored,
                                      .stamp = reg.tag.stamp,
                                      .rival = now.tag.dot ? now.tag.stamp : collected});
  const auto log = [&](const KeyRegister& loser) {
    parts_.editor.log_durably(*parts_.keys.read(key_),
                              {KeyLoss::Cause::kConcurrentWrite,
                               element,
                               loser.tag.dot,
                               {loser.value},
                               loser.tag.stamp,
                               loser.origin},
                              &loser == &reg && element == kOwnCell ? view_.deadline() : 0);
  };
  if (verdict == Verdict::kConflict && (is_value || reg.deletes)) log(reg);
  // If this member has restored the string, it has restored the TTL in the same WAL record.
  const bool lacks_ttl = is_restored && (now.tag.dot.actor.node != parts_.causal.node() ||
                                         key_mutants::salvaged_ttl_repeated);
  if (element == kOwnCell && is_value) has_string_ = verdict == Verdict::kMerge || lacks_ttl;
  if (verdict != Verdict::kMerge) return;
  // Only an edit of the same string keeps its TTL.
  if (is_value && is_rival_shown && now.origin != reg.origin) {
    parts_.editor.restamp(key_, element, std::nullopt, reg.tag.stamp);
  }
  parts_.editor.restamp(key_, element, is_value ? reg.value : std::nullopt, reg.tag.stamp);
  if (is_rival_shown && !salvaged_.head.seen().covers(now.tag.dot)) log(now);
}

// Removes only what the salvaged removal had removed, so two replicas can both repeat it.
void KeyRestorer::repeat_removal(const std::string& element, const KeySlot& slot) {
  const KeyCell now = current(element);
  const KeySlot* known = now.find(slot.actor);
  if (known == nullptr || known->begun > slot.begun) return;
  KeySlot removed = *known;
  // A slot restarts only after a removal of all its increments.
  removed.removed = known->begun < slot.begun ? known->last : std::min(slot.removed, known->last);
  if (removed.removed <= known->removed) return;
  const auto is_earlier = [&](const KeySlot::Total& total) { return total.at <= removed.removed; };
  if (removed.removed < known->last) {
    removed.totals.clear();
    std::ranges::copy_if(slot.totals, std::back_inserter(removed.totals), is_earlier);
  }
  parts_.editor.join_slot(key_, element, removed);
}

// The slot's member is corrupted too. It restores the amount if it had not seen the removal.
void KeyRestorer::report_undone_removal(const std::string& element, const KeySlot& slot) {
  const Sequence cleared = salvaged_.head.writer(slot.actor).cleared;
  const Dot last{slot.actor, std::clamp(cleared, slot.removed, slot.last)};
  if (!is_unseen(last) || is_missing(last) || key_mutants::undone_removal_unlisted) return;
  const KeyCell now = current(element);
  const KeySlot* known = now.find(slot.actor);
  if (known != nullptr && (known->begun > slot.begun || known->last >= last.sequence)) return;
  const bool is_same = known != nullptr && known->begun == slot.begun;
  const Amount amount = slot.total_at(last.sequence) - (is_same ? known->total_at(known->last) : 0);
  if (amount == 0) return;
  parts_.editor.log_durably(
      *parts_.keys.read(key_),
      {KeyLoss::Cause::kConcurrentWrite, element, last, {{}, amount, slot.kind}});
}

void KeyRestorer::restore_slot(const std::string& element, const KeySlot& slot) {
  const Sequence floor = slot.floor(view_.visible());
  if (floor == slot.last || !is_missing(slot.dot())) return;
  const KeyCell now = current(element);
  const KeySlot* known = now.find(slot.actor);
  const bool is_same = known != nullptr && known->begun == slot.begun;
  const Sequence counted = std::max(floor, is_same ? known->last : Sequence());
  const Amount rest = slot.total_at(slot.last) - slot.total_at(counted);
  // The peers may have removed and collected their part of the slot, so its amount is unknown.
  const bool is_collected = !is_same && seen_.covers(Dot{slot.actor, slot.begun});
  const bool is_exact = !is_collected && (slot.actor.node == parts_.causal.node() ||
                                          !key_mutants::removed_members_slot_logged);
  const std::string row = row_at(key_, element);
  // A salvaged write has no causal context.
  const bool may_be_removed =
      !now.exists(visible_now()) && may_have_missed_removal(row, parts_.keys, parts_.books, {});
  using enum LateWrite::Kind;
  const Verdict verdict = verdict_on(
      {.kind = rest != 0 ? kIncrement : kPresence,
       .is_known = counted >= slot.last || (known != nullptr && known->begun > slot.begun),
       .is_partly_applied = !is_exact,
       .may_be_removed = may_be_removed});
  if (verdict == Verdict::kSuperseded) return;
  // The markers of a remove-wins set wait until they and their additions are stable, so those take
  // a new dot. A collected marker still defeats a late original (ap/replica/unstamped_deletes.h).
  const bool must_become_stable =
      slot.totals.empty() &&
      (is_element(key_) || data::added_element(row) || key_mutants::restored_member_renamed);
  if (may_be_removed) {
    parts_.books.addition_lost(row, slot.dot(), {Hlc::at(parts_.causal.time().earliest), {}});
  } else if (verdict == Verdict::kConflict) {
    parts_.editor.log_durably(
        *parts_.keys.read(key_),
        {KeyLoss::Cause::kConcurrentWrite, element, slot.dot(), {{}, rest, slot.kind}});
  } else if (is_exact && !must_become_stable && !mutants::restored_slot_renamed) {
    KeySlot restored = slot;
    const bool is_kept = is_same && is_renewed(known->dot());
    if (floor >= slot.begun && !is_kept) restored.removed = floor;
    parts_.editor.join_slot(key_, element, restored);
  } else {
    parts_.editor.add(key_, element, rest, slot.kind);
    parts_.editor.finish();
  }
}

void KeyRestorer::restore_ttl() {
  const KeyRegister& own = salvaged_.cells.get(kOwnCell).reg;
  const KeyTtl* ttl = salvaged_.head.deciding_ttl(own);
  if (ttl == nullptr || ttl->deadline <= parts_.keys.clock().now || mutants::salvage_without_ttl) {
    return;
  }
  std::shared_ptr<const StoredKey> now = parts_.keys.read(key_);
  const KeyRegister& string = now->cells().get(kOwnCell).reg;
  const KeyView view = now->view(parts_.keys.clock());
  const bool applies =
      has_string_ ||
      (is_missing(ttl->dot) && (!string.is_shown(view.visible()) || string.origin == ttl->string));
  const KeyTtl* rival = now->head().deciding_ttl(string);
  const bool wins = rival == nullptr || salvaged_.head.seen().covers(rival->dot) ||
                    rival->deadline < ttl->deadline;
  // A PERSIST returns even without a rival, because another replica may restore one later.
  const bool is_there = (rival != nullptr || key_mutants::salvaged_persist_dropped) &&
                        view.deadline() == ttl->deadline;
  const bool renews = view.exists() && applies && wins && !is_there;
  now.reset();
  if (renews) parts_.editor.renew(key_, ttl->deadline, ttl->lease);
}

}  // namespace capstan::ap
