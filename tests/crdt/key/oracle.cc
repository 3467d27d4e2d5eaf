#include "tests/crdt/key/oracle.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/util/check.h"

namespace capstan::key_test {
namespace {

bool has_passed(const Event* ttl, KeyClock clock) {
  return ttl != nullptr && ttl->deadline <= clock.now;
}

bool has_ttl(const Expected& expected, const Event& ttl) {
  return std::ranges::count(expected.ttls, ttl.id, &Event::id) > 0;
}

void end_all(Event& event, const std::vector<const Event*>& ttls) {
  for (const Event* ttl : ttls) event.ends.set(ttl->id);
}

// The increments that `ttl` may keep without having seen them.
Events concurrent_increments(const std::vector<const Event*>& known, const Event& ttl) {
  Events all;
  for (const Event* later : known) {
    if (!later->increments || ttl.renewed_after[later->id]) continue;
    all[later->id] = std::ranges::any_of(known, [&](const Event* seen) {
      return seen->increments && ttl.past[seen->id] && seen->element == later->element &&
             seen->write_id.actor == later->write_id.actor && seen->id < later->id;
    });
  }
  return all;
}

void read_elements(const std::vector<const Event*>& known, Expected& out) {
  for (const Event* event : known) {
    if (event->stamp == 0 && !event->increments) continue;
    Expected::Element& element = out.elements[event->element];
    if (event->stamp > (element.winner == nullptr ? 0 : element.winner->stamp)) {
      element.winner = event;
      element.shows_value = !event->deletes && out.must[event->id];
    }
    if (!event->increments || out.removed[event->id]) continue;
    element.must_count |= out.must[event->id];
    element.may_count |= out.may[event->id];
    element.must_sum |= out.must[event->id] ? event->amount : 0;
    element.may_sum |= out.may[event->id] ? event->amount : 0;
  }
}

}  // namespace

Expected::Element Expected::element(const std::string& name) const {
  const auto at = elements.find(name);
  return at == elements.end() ? Element() : at->second;
}

Expected Oracle::expect(const Events& known) const {
  std::vector<const Event*> all;
  Expected out;
  Events expired, ended, withdrawn;
  for (const auto& event : events_) {
    if (!known[event->id]) continue;
    all.push_back(event.get());
    out.cleared |= event->clears;
    out.removed |= event->removes;
    expired |= event->expires;
    ended |= event->ends;
    withdrawn |= event->withdraws;
  }
  for (const Event* event : all) {
    if (!event->is_ttl || ended[event->id]) continue;
    if (event->hides.any() && !withdrawn[event->id]) {
      out.unverified.push_back(event);
      expired |= event->hides;
      continue;
    }
    out.ttls.push_back(event);
    out.must |= event->must_hold;
    out.may |= event->may_hold | concurrent_increments(all, *event);
  }
  out.unexpired = known & ~expired;
  out.must = (out.must | out.unexpired) & ~out.cleared;
  out.may = (out.may | out.must) & ~out.cleared;
  read_elements(all, out);

  const Expected::Element own = out.element("");
  for (const Event* ttl : out.ttls) {
    if (own.shows_value && own.winner->origin && ttl->string != own.winner->origin) continue;
    if (out.ttl == nullptr ||
        std::tie(ttl->deadline, ttl->lease) > std::tie(out.ttl->deadline, out.ttl->lease)) {
      out.ttl = ttl;
    }
  }
  return out;
}

std::size_t Oracle::count_of(std::size_t actor) const {
  return static_cast<std::size_t>(std::ranges::count(
      events_, actor, [](const auto& event) { return event->id / kEventsPerActor; }));
}

bool Oracle::has_room() const {
  return std::ranges::all_of(events_, [](const auto& event) {
    return event->id % kEventsPerActor < kEventsPerActor * 3 / 4;
  });
}

Event Oracle::begin(const Node& node) const {
  CAPSTAN_ASSERT(count_of(node.actor) < kEventsPerActor);
  Event event;
  event.id = node.actor * kEventsPerActor + count_of(node.actor);
  event.past = node.known;
  return event;
}

void Oracle::append(Node& node, Event event) {
  node.known.set(event.id);
  const auto at =
      std::ranges::lower_bound(events_, event.id, {}, [](const auto& one) { return one->id; });
  events_.insert(at, std::make_shared<const Event>(std::move(event)));
}

void Oracle::run(Node& node, const Call& call, std::int64_t now) {
  const Command& command = call.command;
  const Expected before = expect(node.known);
  const Expected::Element old = before.element(command.element);
  const Expected::Element own = before.element("");
  Event event = begin(node);
  event.write_id = call.write_id;
  event.element = command.element;
  event.increments = command.op == Op::kAdd || command.op == Op::kKeep;
  event.amount = call.amount;
  if (command.op == Op::kSet || command.op == Op::kEdit || command.op == Op::kPut) {
    event.stamp = call.stamp;
  } else if (command.op == Op::kRemove || command.op == Op::kDelete) {
    // The delete of an expired value competes with no other write. A DEL leaves even a tie with
    // that value to the other write.
    event.deletes = true;
    if (old.winner != nullptr && !old.winner->deletes &&
        (old.shows_value || command.op == Op::kRemove)) {
      event.stamp = old.shows_value ? call.stamp : call.backdate(old.winner->stamp);
    }
  }
  for (const auto& other : events_) {
    event.removes[other->id] = (event.stamp != 0 || event.deletes) && node.known[other->id] &&
                               other->increments && other->element == event.element;
  }
  if (command.op == Op::kSet || command.op == Op::kDelete) event.clears = event.ends = node.known;
  if (!call.key_existed) end_all(event, before.ttls);
  if (command.op == Op::kSet || (command.op == Op::kEdit && !call.key_existed)) {
    event.origin = event.id;
  } else if (command.op == Op::kEdit && own.shows_value) {
    event.origin = own.winner->origin;
  }

  const bool keeps_ttl = command.op == Op::kEdit && call.key_existed && before.ttl != nullptr &&
                         before.ttl->deadline != kPersist;
  event.is_ttl = command.ttl != 0 || keeps_ttl;
  if (event.is_ttl) {
    event.deadline = command.ttl == kPersist ? kPersist : now + command.ttl;
    event.lease = command.lease;
    if (command.ttl == 0) {
      event.deadline = before.ttl->deadline;
      event.lease = before.ttl->lease;
    }
    const bool writes_string = event.stamp != 0 && event.element.empty();
    const bool has_string = own.winner != nullptr && !before.cleared[own.winner->id];
    event.string = writes_string || !has_string ? event.origin : own.winner->origin;
    // A key that has lost its last element has lost its TTL, and what only that has held.
    event.must_hold = call.key_existed ? before.must : before.unexpired;
    event.may_hold = call.key_existed ? before.may : before.unexpired;
    event.must_hold.set(event.id);
    event.renewed_after = node.known;
    end_all(event, before.ttls);
  }
  append(node, std::move(event));
}

void Oracle::verify(Node& node, KeyClock clock) {
  Event event = begin(node);
  for (const Event* expiry : expect(node.known).unverified) {
    if (expiry->deadline > clock.now) event.withdraws.set(expiry->id);
    if (expiry->deadline > clock.earliest) continue;
    event.ends.set(expiry->id);
    event.expires |= expiry->hides;
  }
  if (event.withdraws.any() || event.ends.any()) append(node, std::move(event));
}

void Oracle::expire(Node& node, const Event& ttl, const Events& writes, KeyClock clock) {
  const Expected before = expect(node.known);
  Event event = begin(node);
  event.deadline = ttl.deadline;
  event.lease = ttl.lease;
  const Event* string = before.element("").winner;
  if (string != nullptr && writes[string->id]) event.string = string->origin;
  event.hides = event.renewed_after = writes;
  const auto absorb = [&](const Event& one) {
    event.ends.set(one.id);
    event.must_hold |= one.must_hold;
    event.may_hold |= one.may_hold;
    event.renewed_after &= one.renewed_after;
  };
  for (const Event* one : before.ttls) {
    if (writes[one->id]) absorb(*one);
  }
  for (const Event* one : before.unverified) {
    if (!writes[one->id]) continue;
    absorb(*one);
    event.deadline = std::max(event.deadline, one->deadline);
    event.hides |= one->hides;
    if (!event.string) event.string = one->string;
  }
  event.is_ttl = event.deadline > clock.earliest;
  if (!event.is_ttl) event.expires = std::exchange(event.hides, {});
  append(node, std::move(event));
}

void Oracle::settle(Node& node, KeyClock clock) {
  verify(node, clock);
  const Event* ttl = expect(node.known).ttl;
  if (has_passed(ttl, clock)) expire(node, *ttl, Events(node.known), clock);
}

void Oracle::receive(Node& node, const Events& theirs, KeyClock clock) {
  Oracle scratch = *this;
  const auto side = [&](const Events& known) {
    Node copy{node.actor, known};
    scratch.verify(copy, clock);
    return scratch.expect(copy.known);
  };
  const Events ours = node.known;
  const Expected our_side = side(ours), their_side = side(theirs);
  node.known |= theirs;
  verify(node, clock);
  // A receiver with an unverified clock writes one expiry for both sides.
  const auto expire_side = [&](const Event& ttl, const Events& writes) {
    expire(node, ttl, clock.earliest < clock.now ? writes | (node.known & ~ours & ~theirs) : writes,
           clock);
  };
  const bool has_expired = has_passed(our_side.ttl, clock);
  if (has_expired) expire_side(*our_side.ttl, ours);
  const bool is_renewed = std::ranges::any_of(
      their_side.ttls, [&](const Event* ttl) { return our_side.must[ttl->id]; });
  if (has_passed(their_side.ttl, clock) && (has_expired || !is_renewed)) {
    expire_side(*their_side.ttl, theirs);
  }
  for (const Event* ttl; has_passed(ttl = expect(node.known).ttl, clock);) {
    if (has_ttl(our_side, *ttl)) expire_side(*ttl, ours);
    if (has_ttl(their_side, *ttl)) expire_side(*ttl, theirs);
  }
}

void Oracle::finalize(Node& node, const Events& writes, bool ends_ttls) {
  Event event = begin(node);
  event.clears = writes;
  if (ends_ttls) event.ends = node.known;
  append(node, std::move(event));
}

}  // namespace capstan::key_test
