#include "crdt/key/head.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/util/check.h"
#include "crdt/key/mutants.h"

namespace capstan {
namespace {

// One side has made an unverified expiry a TTL again, or the two have converted it differently.
void join_ttl(KeyTtl& ours, const KeyTtl& theirs) {
  if (ours.is_unverified_expiry()) ours.expires.join(theirs.expires);
  if (!theirs.is_unverified_expiry()) ours.expires = {};
  for (const DotSpan& span : theirs.held) ours.held.add(span);
  ours.string = std::max(ours.string, theirs.string);
}

}  // namespace

KeyHead::Writer& KeyHead::listed(const Actor& actor) {
  Writers& all = changed_writers();
  if (Writer* at = std::ranges::find(all, actor, &Writer::actor); at != all.end()) return *at;
  return all.insert(std::ranges::lower_bound(all, actor, {}, &Writer::actor), {actor});
}

const KeyTtl* KeyHead::find(const Dot& ttl) const {
  const auto at = std::ranges::find(ttls_, ttl, &KeyTtl::dot);
  return at == ttls_.end() ? nullptr : &*at;
}

// Without a TTL or an expiry, only a delete moves an edge, and to the last write of each actor.
bool KeyHead::may_need_parts(const Dot& write) const {
  return !ttls_.empty() || std::ranges::any_of(writers_, [&](const Writer& one) {
    return one.expired || (one.actor != write.actor && one.cleared == one.last);
  });
}

bool KeyHead::is_covered_by(const VersionVector& vector) const {
  return std::ranges::all_of(
      writers_, [&](const Writer& one) { return vector.covers({one.actor, one.last}); });
}

bool KeyHead::has_expiry() const {
  bool has = false;
  for (const Writer& one : writers_) has |= bool(one.expired);
  for (const KeyTtl& ttl : ttls_) has |= ttl.is_unverified_expiry();
  return has;
}

void KeyHead::insert(KeyTtl&& ttl) {
  CAPSTAN_ASSERT(find(ttl.dot) == nullptr);
  if (ttls_.empty()) return changed_ttls().push_back(std::move(ttl));
  const auto at = std::ranges::lower_bound(ttls_, ttl.dot, {}, &KeyTtl::dot);
  changed_ttls().insert(at, std::move(ttl));
}

VersionVector KeyHead::positions(Sequence Writer::* position) const {
  VersionVector all;
  for (const Writer& one : writers_) all.raise(one.actor, one.*position);
  return all;
}

void KeyHead::raise(Sequence Writer::* position, const VersionVector& to) {
  for (Writer& one : changed_writers()) {
    one.*position = std::max(one.*position, std::min(to.of(one.actor), one.last));
  }
}

// Without an expiry, a TTL holds only writes that are visible anyway.
const DotSpans& KeyHead::find_visible() const {
  DotSpans& spans = visible_.spans;
  if (has_expiry() || key_mutants::renewal_beats_delete) {
    spans = spans_with_ttls(false);
  } else {
    spans.clear();
    for (const Writer& one : writers_) spans.append({one.actor, one.cleared, one.last});
  }
  visible_.is_known = true;
  return spans;
}

DotSpans KeyHead::retained() const {
  return std::ranges::any_of(ttls_, &KeyTtl::is_unverified_expiry) ? spans_with_ttls(true)
                                                                   : visible();
}

DotSpans KeyHead::spans_with_ttls(bool ignores_unverified) const {
  DotSpans all;
  for (const Writer& one : writers_) {
    Sequence hidden = std::max(one.expired, one.cleared);
    for (const KeyTtl& ttl : ttls_) {
      if (ttl.is_unverified_expiry() && !ignores_unverified) {
        hidden = std::max(hidden, ttl.expires.of(one.actor));
        continue;
      }
      for (const DotSpan& span : ttl.held) {
        if (span.actor != one.actor || key_mutants::renewal_holds_nothing) continue;
        const Sequence deleted = key_mutants::renewal_beats_delete ? Sequence() : one.cleared;
        all.add({one.actor, std::max(span.after, deleted), span.last});
      }
    }
    all.add({one.actor, hidden, one.last});
  }
  return all;
}

VersionVector KeyHead::hidden_prefix() const {
  const DotSpans kept = retained();
  VersionVector prefix;
  for (const Writer& one : writers_) {
    const auto first = std::ranges::find(kept, one.actor, &DotSpan::actor);
    prefix.raise(one.actor, first == kept.end() ? one.last : first->after);
  }
  return prefix;
}

std::vector<Dot> KeyHead::edges() const {
  std::vector<Dot> all;
  all.reserve(4 * writers_.size());
  const auto add = [&](const Actor& actor, Sequence at) {
    all.push_back({actor, std::max(at, writer(actor).cleared)});
  };
  for (const Writer& one : writers_) {
    add(one.actor, one.cleared);
    add(one.actor, one.expired);
  }
  for (const KeyTtl& ttl : ttls_) {
    for (const DotSpan& span : ttl.held) add(span.actor, span.after);
    for (const auto& [actor, last] : ttl.expires.entries()) add(actor, last);
  }
  return all;
}

const KeyTtl* KeyHead::deciding_ttl(const KeyRegister& own) const {
  const auto fits = [&](const KeyTtl& ttl) {
    return ttl.string == own.origin || !own.origin || !own.is_shown(visible());
  };
  const KeyTtl* latest = nullptr;
  for (const KeyTtl& ttl : ttls_) {
    if (ttl.is_unverified_expiry()) continue;
    if (!fits(ttl) && !key_mutants::ttl_fits_any_string) continue;
    if (latest == nullptr ||
        std::tie(ttl.deadline, ttl.lease) > std::tie(latest->deadline, latest->lease)) {
      latest = &ttl;
    }
  }
  return latest;
}

// An actor that is not listed has no earlier write left in this key.
void KeyHead::record(const Dot& dot) {
  Writer& own = listed(dot.actor);
  CAPSTAN_ASSERT(dot.sequence > own.last);
  if (!own.last) own.cleared = {dot.sequence.value - 1};
  own.last = dot.sequence;
}

void KeyHead::include(const DotSpan& writes) {
  Writer& one = listed(writes.actor);
  one.last = std::max(one.last, writes.last);
}

void KeyHead::record_increment(const Dot& dot) { listed(dot.actor).counted = dot.sequence; }

void KeyHead::record_delete(const Dot& dot) { listed(dot.actor).deleted = dot.sequence; }

void KeyHead::record_repair(const Dot& dot) { listed(dot.actor).repaired = dot.sequence; }

void KeyHead::record_conversion(const Dot& dot) {
  record_repair(dot);
  listed(dot.actor).converted = dot.sequence;
}

void KeyHead::record_mark(const Dot& dot, KeyMark mark) {
  Writer& own = listed(dot.actor);
  own.mark = dot.sequence == own.marked ? std::min(own.mark, mark) : mark;
  own.marked = dot.sequence;
}

void KeyHead::clear(const VersionVector& writes) {
  raise(&Writer::cleared, writes);
  std::erase_if(changed_ttls(), [&](const KeyTtl& ttl) { return writes.covers(ttl.dot); });
}

void KeyHead::remove_ttls() {
  std::erase_if(changed_ttls(), [](const KeyTtl& ttl) { return !ttl.is_unverified_expiry(); });
}

void KeyHead::renew(KeyTtl&& ttl) {
  CAPSTAN_ASSERT(!ttl.is_unverified_expiry());
  ttl.held = visible();
  if (key_mutants::renewal_holds_expired) {
    for (const Writer& one : writers_) ttl.held.add({one.actor, {}, one.last});
  }
  remove_ttls();
  insert(std::move(ttl));
}

// One unverified expiry replaces the earlier ones, so that a head stays small for as long as its
// replica is isolated.
void KeyHead::expire(KeyTtl expiry, KeyClock clock) {
  CAPSTAN_ASSERT(expiry.is_unverified_expiry());
  CAPSTAN_ASSERT(expiry.deadline <= clock.now);
  const VersionVector writes = expiry.expires;
  std::erase_if(changed_ttls(), [&](const KeyTtl& ttl) {
    if (!writes.covers(ttl.dot) && ttl.dot != expiry.dot) return false;
    for (const DotSpan& span : ttl.held) expiry.held.add(span);
    if (!ttl.is_unverified_expiry()) return true;
    expiry.deadline = std::max(expiry.deadline, ttl.deadline);
    expiry.expires.join(ttl.expires);
    if (!expiry.string) expiry.string = ttl.string;
    return true;
  });
  insert(std::move(expiry));
  verify(clock);
}

void KeyHead::verify(KeyClock clock) {
  if (key_mutants::unverified_clock_trusted) clock.earliest = clock.now;
  for (KeyTtl& ttl : changed_ttls()) {
    if (ttl.deadline > clock.now && !key_mutants::early_expiry_stays) ttl.expires = {};
  }
  std::erase_if(changed_ttls(), [&](const KeyTtl& ttl) {
    if (!ttl.is_unverified_expiry() || ttl.deadline > clock.earliest) return false;
    raise(&Writer::expired, ttl.expires);
    return true;
  });
}

void KeyHead::join(const KeyHead& other, const VersionVector& we_saw,
                   const VersionVector& they_saw) {
  for (const Writer& theirs : other.writers_) {
    Writer& ours = listed(theirs.actor);
    const auto raise_to = [&](auto... at) { ((ours.*at = std::max(ours.*at, theirs.*at)), ...); };
    if (theirs.marked > ours.marked) ours.mark = theirs.mark;
    raise_to(&Writer::last, &Writer::expired, &Writer::cleared, &Writer::counted, &Writer::deleted,
             &Writer::repaired, &Writer::converted, &Writer::marked);
  }
  std::erase_if(changed_ttls(), [&](const KeyTtl& ours) {
    return they_saw.covers(ours.dot) && other.find(ours.dot) == nullptr;
  });
  for (const KeyTtl& theirs : other.ttls_) {
    const auto ours = std::ranges::find(changed_ttls(), theirs.dot, &KeyTtl::dot);
    if (ours == ttls_.end()) {
      if (!we_saw.covers(theirs.dot)) insert(KeyTtl(theirs));
    } else if (*ours != theirs) {
      join_ttl(*ours, theirs);
    }
  }
}

void KeyHead::forget(const VersionVector& deleted, const DotSpans& stored) {
  changed_writers().erase_if([&](const Writer& one) {
    return deleted.covers({one.actor, one.last}) &&
           std::ranges::count(stored, one.actor, &DotSpan::actor) == 0;
  });
}

}  // namespace capstan
