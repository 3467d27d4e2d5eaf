#include "tests/sim/key_oracle.h"

#include <algorithm>
#include <array>

namespace capstan::sim {
namespace {

// A timestamp of the oracle has the HLC, then the high bits of the node, and then the step.
constexpr int kStepBits = 6, kNodeBits = 14, kHlcBits = 64 - kStepBits - kNodeBits;
constexpr std::uint64_t kHlcLead = std::uint64_t{1} << (kHlcBits - 1);

std::string dot_text(const Dot& dot) {
  return std::to_string(dot.actor.node.value % 1000) + '.' +
         std::to_string(dot.actor.incarnation % 1000) + ':' + std::to_string(dot.sequence.value);
}

// The oracle takes an element as a C string.
std::string escaped(ByteView element) {
  std::string text;
  for (const char byte : element) {
    const bool is_plain = byte >= 'a' && byte <= 'z';
    text +=
        is_plain ? std::string(1, byte) : '\\' + std::to_string(static_cast<unsigned char>(byte));
  }
  return text;
}

std::string clock_text(KeyClock clock) {
  return " at " + std::to_string(clock.now) + (clock.earliest < clock.now ? ", unverified" : "");
}

void each_cell_of(const ap::StoredKey& key, const KeyCells::Visitor& visit) {
  key.cells().scan({}, [](const CellSummary&) { return true; }, visit);
}

}  // namespace

std::uint64_t KeyOracle::abandoned_keys() const {
  return static_cast<std::uint64_t>(
      std::ranges::count_if(histories_, [](const auto& one) { return one.second.is_abandoned; }));
}

KeyOracle::History* KeyOracle::history_of(const ap::StoredKey& key) {
  if (!key.name().starts_with(prefix_) || !problem_.empty()) return nullptr;
  History& history = histories_[std::string(key.name())];
  history.is_abandoned |= !history.oracle.has_room();
  return history.is_abandoned ? nullptr : &history;
}

key_test::Events KeyOracle::events_in(const History& history, VersionVector saw,
                                      const KeyHead& head) {
  saw.join(head.seen());
  key_test::Events known;
  for (const auto& [id, effect] : history.effects) known[id] = effect.dot && saw.covers(effect.dot);
  return known;
}

KeyOracle::Node KeyOracle::node_for(History& history, const Actor& actor, key_test::Events known) {
  const std::size_t next = history.slots.size() % key_test::kActors;
  return {history.slots.try_emplace(actor, next).first->second, known};
}

void KeyOracle::name_new_events(History& history, const Effect& effect) {
  for (const auto& event : history.oracle.events()) history.effects.try_emplace(event->id, effect);
}

// nullopt: the oracle cannot express the step.
std::optional<key_test::Call> KeyOracle::call_for(History& history, const Step& step,
                                                  const Write& write, const char* element) {
  using key_test::Op;
  const Dot& dot = write.tag.dot;
  const auto steps = static_cast<std::uint64_t>(std::ranges::count(
      history.effects, dot, [](const auto& effect) { return effect.second.dot; }));
  if (!history.first_stamp) history.first_stamp = write.tag.stamp;
  const std::uint64_t base = history.first_stamp->value - kHlcLead;
  const std::uint64_t hlc = write.tag.stamp.value - base;
  if (step.kind == Step::Kind::kRepair || steps >> kStepBits != 0 || hlc >> kHlcBits != 0) {
    return std::nullopt;
  }
  const auto packed = [rest = dot.actor.node.value >> (64 - kNodeBits) << kStepBits |
                              steps](std::uint64_t time) { return time << (64 - kHlcBits) | rest; };
  constexpr std::array kOps{Op::kDelete, Op::kPut, Op::kAdd, Op::kRemove, Op::kNone};
  Op op = kOps.at(static_cast<std::size_t>(step.kind));
  if (op == Op::kPut && step.element == kOwnCell) op = Op::kEdit;
  key_test::Call call{
      {op, element, step.deadline, step.lease}, write.key_existed, packed(hlc), 0, dot};
  call.backdate = [=](std::uint64_t at) {
    return packed(Stamp{(at >> (64 - kHlcBits)) + base}.just_after().value - base);
  };
  return call;
}

// Garbage collection deletes the TTL of a key without elements, and the oracle is not told.
bool KeyOracle::needs_expiry(const History& history, const KeyHead& head,
                             const key_test::Expected& expected, KeyClock clock) {
  if (expected.ttl == nullptr || expected.ttl->deadline > clock.now) return false;
  const Dot& ttl = history.effects.at(expected.ttl->id).dot;
  const bool is_collected = head.is_cleared(ttl) || !head.writer(ttl.actor).last;
  return !is_collected || std::ranges::any_of(expected.elements, [](const auto& element) {
    return element.second.shows_value || element.second.must_count;
  });
}

bool KeyOracle::had_seen(const Dot& later, const Dot& earlier) const {
  const auto seen = seen_by_.find(later);
  return seen != seen_by_.end() && seen->second.covers(earlier);
}

void KeyOracle::commanded(const ap::StoredKey& key, const VersionVector& saw, const Step& step,
                          const Write& write) {
  seen_by_.try_emplace(write.tag.dot, saw);
  History* history = history_of(key);
  if (history == nullptr) return;
  const Dot& dot = write.tag.dot;
  const std::string element(step.element);
  const std::string name = escaped(element);
  const std::optional<key_test::Call> call = call_for(*history, step, write, name.c_str());
  history->is_abandoned = !call;
  if (!call) return;
  constexpr std::array kNames{" clear ", " put ", " add ", " remove ", " renew "};
  history->text += "\n    " + dot_text(dot) + kNames.at(static_cast<std::size_t>(step.kind)) +
                   name + (step.deadline != 0 ? std::to_string(step.deadline) : "") +
                   clock_text(write.clock);
  Node node = node_for(*history, dot.actor, events_in(*history, saw, key.head()));
  if (history->commands.insert(dot).second &&
      needs_expiry(*history, key.head(), history->oracle.expect(node.known), write.clock)) {
    problem_ = std::string(key.name()) + ": a command precedes an expiry" + history->text;
  }
  history->oracle.run(node, *call, 0);
  const std::optional<std::string>& value = key.cells().get(element).reg.value;
  name_new_events(*history, {dot, value.value_or(""), step.amount});
  check(*history, key, node);
}

void KeyOracle::converted(ByteView key) {
  if (key.starts_with(prefix_)) histories_[std::string(key)].is_abandoned = true;
}

void KeyOracle::settled(const ap::StoredKey& key, const VersionVector& saw, const Dot& dot,
                        KeyClock clock) {
  History* history = history_of(key);
  if (history == nullptr) return;
  history->text += "\n    " + dot_text(dot) + " settle" + clock_text(clock);
  Node node = node_for(*history, dot.actor, events_in(*history, saw, key.head()));
  history->oracle.settle(node, clock);
  name_new_events(*history, {dot});
  ++expiries_;
  check(*history, key, node);
}

void KeyOracle::evicted(const ap::StoredKey& key, const VersionVector& saw, const Dot& dot,
                        KeyClock clock) {
  History* history = history_of(key);
  if (history == nullptr) return;
  history->text += "\n    " + dot_text(dot) + " evict" + clock_text(clock);
  Node node = node_for(*history, dot.actor, events_in(*history, saw, key.head()));
  history->oracle.evict(node, clock);
  name_new_events(*history, {dot});
  check(*history, key, node);
}

void KeyOracle::merged(const ap::StoredKey& key, const KeyArrival& arrival, const Dot& dot,
                       KeyClock clock) {
  History* history = history_of(key);
  if (history == nullptr) return;
  // An expiry of an earlier merge of the same batch is only in the head.
  VersionVector ours = arrival.we_saw;
  for (const auto& [first, last] : history->brings) {
    if (arrival.we_saw.covers(first)) ours.raise(first.actor, last);
  }
  for (const KeyHead::Writer& one : arrival.state.head.writers()) {
    const Dot sent{one.actor, arrival.they_saw.of(one.actor)};
    const bool is_next = next(arrival.we_saw.of(one.actor)) == sent.sequence;
    if (is_next && one.last > sent.sequence) history->brings[sent] = one.last;
  }
  const VersionVector theirs = joined(arrival.they_saw, arrival.state.head.seen());
  for (const KeyHead::Writer& one : key.head().writers()) {
    if (!theirs.covers({one.actor, one.last})) ours.raise(one.actor, one.last);
  }
  Node node = node_for(*history, dot.actor, events_in(*history, ours, {}));
  history->oracle.receive(node, events_in(*history, theirs, {}), clock);
  name_new_events(*history, {dot});
  if (dot) history->text += "\n    " + dot_text(dot) + " merge" + clock_text(clock);
  expiries_ += dot ? 1 : 0;
  check(*history, key, node);
}

std::string KeyOracle::difference(const History& history, const ap::StoredKey& key,
                                  const key_test::Expected& expected) {
  const KeyView view(key.head(), key.cells());
  std::map<std::string, CellContents> shown;
  each_cell_of(key, [&](ByteView element, const KeyCell& cell) {
    shown[escaped(element)] = cell.read(view.visible());
    return true;
  });
  for (const auto& [name, wanted] : expected.elements) {
    const CellContents& got = shown[name];
    const auto value = wanted.shows_value
                           ? std::optional(history.effects.at(wanted.winner->id).value)
                           : std::nullopt;
    if (got.value != value) {
      return name + " has " + got.value.value_or("no value") + " for " + value.value_or("none");
    }
    if (got.sum ? !wanted.may_count : wanted.must_count) {
      return name + (got.sum ? " has increments that should be gone" : " lacks its increments");
    }
    Amount sum;
    bool is_exact = true;
    for (const auto& event : history.oracle.events()) {
      if (!event->increments || event->element != name || expected.removed[event->id]) continue;
      if (expected.must[event->id]) sum = sum + history.effects.at(event->id).amount;
      is_exact = is_exact && expected.must[event->id] == expected.may[event->id];
    }
    if (is_exact && got.sum.value_or(0) != sum) {
      return name + " has the sum " + got.sum.value_or(0).text() + " for " + sum.text();
    }
  }
  const std::int64_t deadline =
      expected.ttl != nullptr ? expected.ttl->deadline : key_test::kPersist;
  if (!view.exists() || view.deadline() == deadline) return "";
  return "the deadline is " + std::to_string(view.deadline()) + " for " + std::to_string(deadline);
}

void KeyOracle::check(History& history, const ap::StoredKey& key, const Node& node) {
  const auto note_write = [&](const Dot& write) {
    history.is_abandoned |= write && !history.commands.contains(write);
  };
  each_cell_of(key, [&](ByteView, const KeyCell& cell) {
    note_write(cell.reg.tag.dot);
    for (const KeySlot& slot : cell.slots) note_write({slot.actor, slot.begun});
    return true;
  });
  const auto is_repaired = [](const KeyHead::Writer& one) { return bool(one.repaired); };
  const auto is_unknown = [&](const KeyTtl& ttl) {
    return std::ranges::count(history.effects, ttl.dot,
                              [](const auto& effect) { return effect.second.dot; }) == 0;
  };
  history.is_abandoned |= std::ranges::any_of(key.head().writers(), is_repaired) ||
                          std::ranges::any_of(key.head().ttls(), is_unknown);
  if (history.is_abandoned) return;
  ++checks_;
  const std::string wrong = difference(history, key, history.oracle.expect(node.known));
  if (wrong.empty()) return;
  problem_ = std::string(key.name()) + ": " + wrong + history.text + "\n    with the writes";
  for (const auto& [id, effect] : history.effects) {
    if (node.known[id]) problem_ += ' ' + dot_text(effect.dot);
  }
}

}  // namespace capstan::sim
