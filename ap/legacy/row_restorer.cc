#include "ap/legacy/row_restorer.h"

#include <algorithm>
#include <utility>

#include "ap/replica/expiry_mark.h"
#include "ap/replica/late_write.h"
#include "ap/replica/refill.h"
#include "ap/replica/unstamped_deletes.h"
#include "ap/replica/user_rows.h"
#include "ap/wire/mutants.h"
#include "datatypes/counter_text.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap::legacy {
namespace {

// The deadline of a TTL that an unverified clock has suspended (ap/legacy/deferred_expiry.h).
std::optional<std::int64_t> suspended_deadline(const Sibling& time) {
  const Moment moment = time.value ? decode_moment(*time.value) : Moment();
  return moment.ms > kNever ? std::optional(moment.lease) : std::nullopt;
}

// The clock is verified by now. A deadline that has passed does not return.
void resume_ttl(Sibling& time, const ClockReading& clock) {
  const std::optional<std::int64_t> deadline = suspended_deadline(time);
  if (!deadline) return;
  time.value = encode_moment({*deadline, 0, decode_moment(*time.value).content});
  if (*deadline <= clock.earliest / kMillisecond) time.value.reset();
}

// The string that replaces the register `content`, if its suspended deadline has passed.
std::optional<std::string> string_after_expiry(const Cell& times, const Dot& content,
                                               const ClockReading& clock) {
  if (mutants::edit_expires_in_salvage) return std::nullopt;
  for (const Sibling& time : times.siblings.all()) {
    if (suspended_deadline(time).value_or(kNever) <= clock.earliest / kMillisecond &&
        decode_moment(*time.value).content == content) {
      return decode_string_after_expiry(*time.value);
    }
  }
  return std::nullopt;
}

// The TTL that the salvaged register `content` returns with.
std::optional<Moment> resumed_ttl(const Cell& times, const Dot& content,
                                  const ClockReading& clock) {
  if (string_after_expiry(times, content, clock)) return std::nullopt;
  // SET KEEPTTL leaves a suspended TTL as it is, so that TTL names an earlier register.
  for (const Sibling& time : times.siblings.all()) {
    const std::int64_t deadline = suspended_deadline(time).value_or(0);
    const bool is_kept = time.dot.actor.node == content.actor.node && time.dot < content;
    if (is_kept && deadline > clock.earliest / kMillisecond && !mutants::kept_ttl_unsalvaged) {
      return Moment{deadline, 0, content};
    }
  }
  std::optional<Moment> ttl = latest_moment(times, content);
  if (ttl && ttl->ms > kNever) ttl->ms = std::exchange(ttl->lease, 0);  // it was suspended
  return ttl;
}

}  // namespace

// After a sync with every member, no replica has a retired actor's write that is unseen here.
void RowRestorer::restore(const std::string& row, const Cell& salvaged) {
  const std::string key = key_of(row);
  const auto seen = causal.context(bucket_of(key));
  const auto is_unseen = [&](const Dot& dot) { return !seen.covers(dot) && !has_moved_(key, dot); };
  const auto is_missing = [&](const Dot& dot) {
    return is_unseen(dot) && !peers.has_node(dot.actor.node);
  };
  // A peer can crash before it stores a write that has replaced an acknowledged one here. Rows
  // without a client key stay with their origin.
  const Dot& winner = salvaged.tag.dot;
  const bool origin_lacks_it = is_unseen(winner) && stability.is_retired(winner.actor) &&
                               !key_of_row(key).empty() && !mutants::peer_register_dropped;
  repeat_reset(key, salvaged.counter);
  const bool expired = has_expired(row, salvaged);
  // The register of a key still replaces an older value, and then expires.
  if (salvaged.has_register() && (is_missing(winner) || origin_lacks_it)) {
    Cell current = salvaged;
    const Cell times = salvaged_expiry(row).value_or(Cell());
    if (auto text = string_after_expiry(times, winner, causal.time())) {
      current.value = std::move(*text);
    }
    restore_register(row, current, expired && is_element(key));
  }
  // A mark does not return, because it would hide rows here that a peer has renewed. What the peers
  // hold of the key expires by their own deadline.
  const Counter visible = salvaged.visible_counter();
  for (const CounterSlot& slot : visible.slots()) {
    if (!slot.live() || !is_missing(slot.dot())) continue;
    const bool is_shared = seen.covers(Dot{slot.actor, slot.begun});
    restore_slot(key, is_shared ? *salvaged.counter.find(slot.actor) : slot, expired);
  }
  if (salvaged.marked && !mutants::marks_salvaged) return;
  for (Sibling one : salvaged.siblings.all()) {
    if (is_expiry(key) && !mutants::suspension_salvaged) resume_ttl(one, causal.time());
    const std::optional<Cell> now = cells.load(key);
    const bool occupied = now && now->siblings.live();
    if (one.value && is_missing(one.dot) &&
        (!occupied || (is_about_users(key) && *one.value > text_of(*now)) ||
         (is_expiry(key) && replaces_expiry(key, one, now->siblings)))) {
      writer.assign(key, is_expiry(key) ? restored_time(*one.value) : *one.value);
      if (!occupied || !is_expiry(key)) continue;
      for (Moment& replaced : moments_of(now->siblings)) {
        sealer_.outlast(key.substr(expiry_set().size()), std::move(replaced));
      }
    }
  }
}

// A deadline that has passed returns sealed. Otherwise it would expire the writes made since.
std::string RowRestorer::restored_time(const std::string& salvaged) const {
  Moment time = decode_moment(salvaged);
  if (!time.open() || !time.seen || time.content || time.lease != 0 ||
      time.ms > causal.time().earliest / kMillisecond) {
    return salvaged;
  }
  time.state = Moment::State::kSealed;
  return encode_moment(time);
}

void RowRestorer::restore_register(const std::string& row, const Cell& salvaged, bool expired) {
  const std::string key = key_of(row);
  const std::optional<Cell> now = cells.load(key);
  const bool occupied = now && now->has_register();
  Cell collected;
  collected.tag.stamp = cells.books().deletes().until(key, false);
  collected.deletes = true;
  const Cell& rival = occupied ? *now : collected;
  const bool is_restored =  // by another replica
      salvaged.tag.stamp == rival.tag.stamp && salvaged.deletes == rival.deletes &&
      salvaged.value == rival.value;
  using enum LateWrite::Kind;
  const Verdict verdict = verdict_on({.kind = salvaged.deletes ? kDelete : kValue,
                                      .is_known = is_restored,
                                      .has_expired = expired,
                                      .stamp = salvaged.tag.stamp,
                                      .rival = rival.tag.stamp});
  const auto deadline = [&](const Cell& loser, const std::optional<Cell>& times) {
    return times ? lost_deadline(key, loser, *times) : 0;
  };
  if (verdict == Verdict::kMerge) {
    if (occupied)
      cells.books().lost(key, rival, salvaged, deadline(rival, cells.load(expiry_name(key))));
    // A delete also returns for an absent key, because another replica may yet restore the value.
    const Dot restored = writer.rewrite(key, salvaged, salvaged.tag.stamp);
    if (!salvaged.deletes) restore_expiry(row, salvaged.tag.dot, restored);
  } else if (is_restored && !salvaged.deletes) {
    const bool by_peer = rival.tag.dot.actor.node != causal.node();
    if (by_peer && has_missing_expiry(row)) restore_expiry(row, salvaged.tag.dot, rival.tag.dot);
  } else if (verdict == Verdict::kConflict) {
    cells.books().lost(key, salvaged, rival, deadline(salvaged, salvaged_expiry(row)));
  }
}

std::optional<Cell> RowRestorer::salvaged_expiry(const std::string& row) const {
  const std::string name = expiry_name(key_of_row(key_of(row)));
  const auto stored = table.get(Space::kMeta, kept_name(row_of(number_of(row), name)));
  return stored ? std::optional(decode_cell(*stored)) : std::nullopt;
}

// A restored write has a new dot, which no seal covers. It would therefore outlive its deadline.
bool RowRestorer::has_expired(const std::string& row, const Cell& salvaged) const {
  const std::string name = key_of(row), key = key_of_row(name);
  if (key.empty() || is_expiry(name) || mutants::salvage_without_ttl) return false;
  const bool is_key = name == key;
  // Without a salvaged expiry row, every member had the times that applied to this write.
  const std::optional<Cell> own = salvaged_expiry(row);
  const Cell expiry = own ? *own : cells.load(expiry_name(key)).value_or(Cell());
  const std::vector<Moment> times =
      applicable_expiries(moments_of(expiry.siblings), is_key ? content_of(salvaged) : Dot());
  const std::optional<Moment> latest = latest_expiry(times);
  // The peers may have expired the key tentatively while this node was away.
  if (!latest && !own) return combined_mark(cells.load(key).value_or(Cell())).unanswered;
  for (const Sibling& time : expiry.siblings.all()) {
    bool is_old =
        suspended_deadline(time).value_or(kNever) <= causal.time().earliest / kMillisecond;
    salvaged.each_dot([&](const Dot& dot) {
      is_old = is_old && (dot.actor.node != time.dot.actor.node || dot < time.dot);
    });
    if (is_old) return true;
  }
  if (!latest || latest->lease != 0) return false;
  if (latest->open()) return latest->ms <= causal.time().earliest / kMillisecond;
  return own ? is_whole(sealed_part(times, salvaged, is_key), salvaged)
             : latest->state == Moment::State::kSealed;
}

// A salvaged time replaces the earlier ones of this node. It is concurrent with all others, and of
// concurrent times the latest wins.
bool RowRestorer::replaces_expiry(const std::string& name, const Sibling& salvaged,
                                  const Siblings& current) const {
  const Moment ours = decode_moment(*salvaged.value);
  const std::optional<Cell> content = cells.load(name.substr(expiry_set().size()));
  if (!ours.open() || ours.content != content_of(content) || mutants::salvage_without_ttl) {
    return false;
  }
  return std::ranges::all_of(current.all(), [&](const Sibling& one) {
    if (!one.value || (one.dot.actor.node == salvaged.dot.actor.node && one.dot < salvaged.dot)) {
      return true;
    }
    const Moment theirs = decode_moment(*one.value);
    return theirs.state != Moment::State::kDeleted && theirs.ms < ours.ms;
  });
}

// Whether this node has written an expiry time that no peer has.
bool RowRestorer::has_missing_expiry(const std::string& row) const {
  const auto seen = causal.context(bucket_of(expiry_name(key_of(row))));
  const Cell times = salvaged_expiry(row).value_or(Cell());
  return std::ranges::any_of(times.siblings.all(), [&](const Sibling& one) {
    return !seen.covers(one.dot) && !peers.has_node(one.dot.actor.node);
  });
}

// An expiry time names the dot of its register. It is concurrent with one that a peer has restored.
void RowRestorer::restore_expiry(const std::string& row, const Dot& original, const Dot& restored) {
  const std::string key = key_of(row);
  const std::optional<Cell> times = is_element(key) ? std::nullopt : salvaged_expiry(row);
  std::optional<Moment> expiry =
      times ? resumed_ttl(*times, original, causal.time()) : std::nullopt;
  if (!expiry || expiry->state == Moment::State::kDeleted || mutants::salvage_without_ttl) return;
  const std::optional<Moment> current =
      latest_moment(cells.load(expiry_name(key)).value_or(Cell()), restored);
  if (current && current->content == restored && current->ms >= expiry->ms) return;
  expiry->content = restored;
  writer.assign(expiry_name(key), encode_moment(*expiry));
}

// Removes only what the salvaged reset had removed, so two replicas can both repeat it.
void RowRestorer::repeat_reset(const std::string& key, const Counter& salvaged) {
  const Cell now = cells.load(key).value_or(Cell());
  Counter part;
  for (const CounterSlot& was : salvaged.slots()) {
    const CounterSlot* is = now.counter.find(was.actor);
    const bool same = is != nullptr && is->begun == was.begun;
    // The slot's node is corrupted too. It adds this amount again if it had not seen the reset.
    const Dot seen{was.actor, was.seen};
    if (was.taken != 0 && peers.has_node(was.actor.node) && !has_moved_(key, seen) &&
        !causal.context(bucket_of(key)).covers(seen)) {
      const Amount amount = was.taken - (same ? is->total : 0);
      cells.books().increment_lost(key, seen, data::counter_text("0", amount, was.kind), now);
    }
    // A slot that has restarted since was reset completely before.
    if (is == nullptr || is->begun > was.begun) continue;
    CounterSlot slot = *is;
    if (same && was.seen < slot.last) {
      slot.last = was.seen;
      slot.total = was.taken;
    }
    if (!slot.live()) continue;
    cells.books().reset(slot.dot());
    part.take(slot);
  }
  if (!part.empty()) writer.reset(key, part);
}

void RowRestorer::restore_slot(const std::string& key, const CounterSlot& slot, bool expired) {
  const Cell now = cells.load(key).value_or(Cell());
  const CounterSlot* known = now.counter.find(slot.actor);
  const bool same = known != nullptr && known->begun == slot.begun;
  CounterSlot missing = slot;
  if (same && known->last > slot.seen) {
    missing.seen = known->last;
    missing.taken = known->total;
  }
  const Amount rest = missing.value();
  // The peers may have reset and collected their part of the slot, so its amount is unknown.
  const bool collected =
      !same && causal.context(bucket_of(key)).covers(Dot{slot.actor, slot.begun});
  const bool is_exact = !collected && slot.actor.node == causal.node();
  // A salvaged write has no causal context.
  const bool may_be_removed =
      !now.live() && may_have_missed_removal(key, cells.table(), cells.books(), {});
  using enum LateWrite::Kind;
  const Verdict verdict =
      verdict_on({.kind = rest != 0 ? kIncrement : kPresence,
                  .is_known = !missing.live() || (known != nullptr && known->begun > slot.begun),
                  .has_expired = expired,
                  .is_partly_applied = !is_exact,
                  .may_be_removed = may_be_removed});
  if (verdict == Verdict::kSuperseded) return;
  if (may_be_removed) {
    cells.books().addition_lost(key, slot.dot(), {Hlc::at(causal.time().earliest), {}});
  } else if (verdict == Verdict::kConflict) {
    cells.books().increment_lost(key, slot.dot(), data::counter_text("0", rest, slot.kind), now);
  } else if (is_exact && !mutants::restored_slot_renamed) {
    writer.restore_slot(key, slot);
  } else {
    writer.add(key, rest, slot.kind);
  }
}

}  // namespace capstan::ap::legacy
