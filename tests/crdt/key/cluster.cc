#include "tests/crdt/key/cluster.h"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

#include "core/util/check.h"

namespace capstan::key_test {
namespace {

constexpr int kIncrementsPerActor = 15;  // of one element, so that a sum fits in 63 bits

std::string stored_text(const KeyState& state) { return text_of(state, {state.head, state.cells}); }

// Every deadline passes between the reservation and the merge, and the replica frees what it can.
bool survives_staging(MemoryKey ours, const KeyArrival& arrival, const Dot& dot) {
  constexpr KeyClock kEnd{KeyTtl::kNoDeadline - 1, KeyTtl::kNoDeadline - 1};
  ours.open().reserve_values(arrival);
  VersionVector we_saw = arrival.we_saw;
  if (ours.open().settle(dot, kEnd)) we_saw.raise(dot.actor, dot.sequence);
  ReplicatedKey::Sweep all;
  ours.open().free_values(all);
  ours.open().join({arrival.state, arrival.they_saw, we_saw});
  return std::ranges::all_of(ours.state.cells, [kept = ours.state.head.retained()](const auto& at) {
    return at.second.reg.value || !at.second.reg.is_shown(kept);
  });
}

KeyState joined_states(KeyState a, const VersionVector& a_saw, const KeyState& b,
                       const VersionVector& b_saw) {
  a.head.join(b.head, a_saw, b_saw);
  const CellMap ours = a.cells;
  for (const CellMap* side : {&ours, &b.cells}) {
    for (const auto& [element, unused] : *side) {
      KeyCell cell = ours.get(element);
      cell.join(b.cells.get(element), a_saw, b_saw);
      a.cells.set(element, std::move(cell));
    }
  }
  return a;
}

void apply(KeyCommand& write, const Call& call, std::int64_t now) {
  const Command& command = call.command;
  if (command.op == Op::kSet || command.op == Op::kDelete) write.clear();
  if (command.op == Op::kSet || command.op == Op::kEdit || command.op == Op::kPut) {
    write.put(command.element, value_of(call.stamp));
  }
  if (command.op == Op::kAdd || command.op == Op::kKeep) write.add(command.element, call.amount);
  if (command.op == Op::kRemove) write.remove(command.element);
  if (command.ttl != 0) {
    write.renew(command.ttl == kPersist ? kPersist : now + command.ttl, command.lease);
  }
}

const char* check_element(const CellContents& got, const Expected::Element& want) {
  if (got.value.has_value() != want.shows_value) {
    return want.shows_value ? "a value is missing" : "a value is visible that should be gone";
  }
  if (got.value && *got.value != value_of(want.winner->stamp)) return "the wrong value has won";
  const std::int64_t sum = got.sum.value_or(0).narrow().value_or(-1);
  if ((want.must_count && !got.sum) || (want.must_sum & ~sum) != 0) {
    return "an increment or a member is missing";
  }
  if ((got.sum && !want.may_count) || (sum & ~want.may_sum) != 0) {
    return "an increment or a member is visible that should be gone";
  }
  return nullptr;
}

class Fingerprint {
 public:
  void add(std::uint64_t number) {
    hash_ = (hash_ ^ number) * 0x9e3779b97f4a7c15;
    hash_ ^= hash_ >> 29;
  }
  void add(std::int64_t number) { add(static_cast<std::uint64_t>(number)); }
  void add(bool flag) { add(std::uint64_t{flag}); }
  void add(Sequence sequence) { add(sequence.value); }
  void add(const Actor& actor) { add(actor.node.value * 16 + actor.incarnation); }
  void add(const Dot& dot) { add(dot.actor, dot.sequence); }
  void add(const std::string& text) { add(std::hash<std::string>()(text)); }
  void add(const Events& events) { add(std::hash<Events>()(events)); }
  void add(const VersionVector& vector) {
    for (const auto& [actor, last] : vector.entries()) add(actor, last);
    add(false);
  }
  void add(const Event& event) {
    add(event.id, event.past, event.write_id, event.element, event.stamp, event.deletes);
    add(event.increments, event.amount, event.clears.any(), event.expires, event.hides);
    add(event.ends, event.withdraws, event.deadline, event.lease, event.origin.has_value());
  }
  void add(const KeyState& state) {
    for (const auto& one : state.head.writers()) {
      add(one.actor, one.last, one.expired, one.cleared, one.counted);
    }
    for (const KeyTtl& ttl : state.head.ttls()) {
      add(ttl.dot, ttl.deadline, ttl.string, ttl.expires);
      for (const DotSpan& span : ttl.held) add(span.actor, span.after, span.last);
    }
    for (const auto& [element, cell] : state.cells) {
      add(element, cell.reg.tag.dot, cell.reg.value.has_value());
      for (const KeySlot& slot : cell.slots) {
        add(slot.dot(), slot.begun, slot.removed);
        for (const KeySlot::Total& total : slot.totals) add(total.at);
      }
    }
  }
  void add(const Cluster::Replica& one) {
    add(one.key.state, one.key.upkeep.freed, one.actor, one.vector, one.trimmed, one.stamp);
    add(one.ahead, one.verified_at, one.node.known);
    if (const auto& snapshot = one.key.upkeep.snapshot) {
      add(snapshot->seen, snapshot->cleared, snapshot->hidden);
    }
    for (const VersionVector& claim : one.claims) add(claim);
  }
  void add(const auto& first, const auto& second, const auto&... rest) {
    add(first);
    add(second, rest...);
  }
  std::uint64_t value() const { return hash_ | 1; }

 private:
  std::uint64_t hash_ = 1;
};

}  // namespace

std::string text_of(const KeyState& state, const KeyView& view) {
  std::string text;
  for (const auto& [element, cell] : state.cells) {
    const CellContents contents = view.read(element);
    if (!contents.exists()) continue;
    text += element + "=" + contents.value.value_or("");
    text += contents.sum ? "+" + contents.sum->text() + " " : " ";
  }
  if (text.empty()) return "absent";
  if (view.deadline() == kPersist) return text + "without TTL";
  return text + "until " + std::to_string(view.deadline()) +
         (view.lease() == 0 ? "" : " in lease " + std::to_string(view.lease()));
}

std::string text_of(const Command& command) {
  constexpr std::array kNames{"renew", "set", "edit", "put", "add", "keep", "remove", "delete"};
  std::string text =
      std::string(kNames[static_cast<std::size_t>(command.op)]) + " " + command.element;
  if (command.ttl == 0) return text;
  return text + (command.ttl == kPersist ? " persist" : " ttl " + std::to_string(command.ttl));
}

Cluster::Cluster(const Options& options) : options_(options), replicas_(options.replicas) {
  CAPSTAN_ASSERT(size() + (options.has_old_copy ? 1 : 0) <= kActors);
  for (std::size_t at = 0; at < size(); ++at) {
    replicas_[at].actor = {{at + 1}, 1};
    replicas_[at].node.actor = at;
    replicas_[at].claims.resize(size());
    if (options.sweeps_in_steps) replicas_[at].freeing = replicas_[at].collection = {1};
  }
}

KeyClock Cluster::clock(std::size_t at) const {
  const Replica& one = replicas_[at];
  return {now_ + one.ahead, one.verified_at < 0 ? now_ + one.ahead : one.verified_at};
}

Dot Cluster::next_dot(std::size_t at) const {
  return {replicas_[at].actor, next(replicas_[at].vector.of(replicas_[at].actor))};
}

void Cluster::wrote(std::size_t at) {
  Replica& one = replicas_[at];
  const VersionVector base = one.vector;
  one.vector.raise(one.actor, next_dot(at).sequence);
  if (!options_.pushes) return;
  const auto sender = std::make_shared<const Replica>(one);
  for (std::size_t to = 0; to < size(); ++to) {
    if (to != at) messages_.push_back({at, to, sender, base});
  }
}

std::int64_t Cluster::next_amount(std::size_t at, const std::string& element) const {
  const std::size_t actor = replicas_[at].node.actor;
  const auto used = std::ranges::count_if(oracle_.events(), [&](const auto& event) {
    return event->amount != 0 && event->element == element && event->id / kEventsPerActor == actor;
  });
  if (used == kIncrementsPerActor) return 0;
  return std::int64_t{1} << (static_cast<std::int64_t>(actor) * kIncrementsPerActor + used);
}

bool Cluster::can_run(std::size_t at, const Command& command) const {
  if (command.op == Op::kNone) return view(at).exists();
  if (command.op == Op::kRemove) return view(at).read(command.element).exists();
  if (command.op == Op::kDelete) return !replicas_[at].key.empty();
  return true;
}

// Whether a corrected clock would show a string that the replica does not show now.
bool Cluster::may_be_restored(std::size_t at) const {
  Oracle oracle = oracle_;
  Oracle::Node node = replicas_[at].node;
  if (oracle.expect(node.known).element("").shows_value) return false;
  oracle.settle(node, {});
  return oracle.expect(node.known).element("").shows_value;
}

const char* Cluster::run(std::size_t at, const Command& command) {
  if (const char* broken = settle(at)) return broken;
  Replica& one = replicas_[at];
  Call call{command, view(at).exists(), stamp_of(++one.stamp, one.node.actor), 0, next_dot(at)};
  if (command.op == Op::kAdd) call.amount = next_amount(at, command.element);
  const VersionVector before = one.vector;
  const bool overwrites = command.op == Op::kEdit && may_be_restored(at);
  KeyCommand write(one.key.open(), {{call.stamp}, call.write_id});
  apply(write, call, clock(at).now);
  oracle_.run(one.node, call, clock(at).now);
  wrote(at);

  const bool removes = command.op == Op::kRemove || command.op == Op::kDelete;
  every_write_had_ttl_ &= command.ttl != kPersist && (command.ttl != 0 || removes);
  if (write.loss().has_value() != overwrites) return "an overwritten string is not listed";
  counts_.losses += overwrites ? 1 : 0;
  const KeyState delta = delta_of(write.changes());
  if (delta != one.key.delta_for(before)) return "the delta of a command is incomplete";
  for (const auto& [element, cell] : delta.cells) {
    if (!element.empty() && element != command.element) return "a delta has another element";
  }
  return after_step(at);
}

const char* Cluster::tick() {
  ++now_;
  for (std::size_t at = 0; at < size(); ++at) {
    if (const char* broken = check_reads(at)) return broken;
  }
  return nullptr;
}

bool Cluster::has_news(std::size_t from, std::size_t to) const {
  return !replicas_[to].vector.covers(replicas_[from].vector);
}

const char* Cluster::sync(std::size_t from, std::size_t to) {
  return receive(
      {from, to, std::make_shared<const Replica>(replicas_[from]), replicas_[to].vector});
}

const char* Cluster::sync_all() {
  for (int round = 0; round < 10; ++round) {
    bool had_news = false;
    for (std::size_t from = 0; from < size(); ++from) {
      for (std::size_t to = 0; to < size(); ++to) {
        had_news |= has_news(from, to);
        if (const char* broken = sync(from, to)) return broken;
      }
    }
    messages_.clear();
    if (!had_news) return nullptr;
  }
  return "the replicas keep writing in reply to each other";
}

void Cluster::send(std::size_t from, std::size_t to) {
  messages_.push_back(
      {from, to, std::make_shared<const Replica>(replicas_[from]), replicas_[to].vector});
}

bool Cluster::can_deliver(std::size_t message) const {
  return replicas_[messages_[message].to].vector.covers(messages_[message].base);
}

const char* Cluster::deliver(std::size_t message) {
  const Message taken = messages_[message];
  drop(message);
  return receive(taken);
}

void Cluster::drop(std::size_t message) {
  messages_.erase(messages_.begin() + static_cast<std::ptrdiff_t>(message));
}

const char* Cluster::receive(const Message& message) {
  const std::size_t at = message.to;
  Replica& one = replicas_[at];
  const Replica& sender = *message.sender;
  if (one.vector.covers(sender.vector)) return nullptr;
  const KeyState& theirs = sender.key.state;
  const MemoryKey before = one.key;
  MemoryKey by_whole = one.key;
  auto receipt =
      by_whole.open().receive({theirs, sender.vector, one.vector}, next_dot(at), clock(at));
  if (!receipt) return "a whole key was refused";
  if (message.base.covers(sender.trimmed)) {
    const KeyState delta = sender.key.delta_for(message.base);
    receipt = one.key.open().receive({delta, sender.vector, one.vector}, next_dot(at), clock(at));
    if (receipt && stored_text(one.key.state) != stored_text(by_whole.state)) {
      return "a delta has another result than the whole key";
    }
    if (receipt && !survives_staging(before, {delta, sender.vector, one.vector}, next_dot(at))) {
      return "a staged delta needs a value that has been freed";
    }
    ++(receipt ? counts_.deltas : counts_.fetches);
    if (!receipt) {
      // The fetch gets the sender's current state.
      Replica current = replicas_[message.from];
      current.trimmed = current.vector;
      return receive({message.from, at, std::make_shared<const Replica>(std::move(current)), {}});
    }
  } else {
    one.key = std::move(by_whole);
    one.trimmed.join(replicas_[message.from].trimmed);
  }
  if (options_.sweeps_in_steps) {
    MemoryKey by_parts = before;
    const ReplicatedKey::Receipt joint =
        by_parts.merge_in_parts(sender.key, {!message.base.covers(sender.trimmed)}, message.base,
                                sender.vector, one.vector, next_dot(at), clock(at));
    if (by_parts.state.head != one.key.state.head || joint.wrote != receipt->wrote ||
        stored_text(by_parts.state) != stored_text(one.key.state) ||
        !std::ranges::is_permutation(joint.losses, receipt->losses)) {
      return "the parts of a state have another result than one merge";
    }
    one.key = std::move(by_parts);
  }
  const Events ours = one.node.known;
  oracle_.receive(one.node, sender.node.known, clock(at));
  one.vector.join(sender.vector);
  one.stamp = std::max(one.stamp, sender.stamp);
  if (receipt->wrote) wrote(at);
  counts_.losses += receipt->losses.size();
  const char* broken = after_step(at);
  return broken != nullptr ? broken : check_losses(at, ours, sender.node.known, receipt->losses);
}

const char* Cluster::settle(std::size_t at) {
  Replica& one = replicas_[at];
  const std::string before = text_of(one.key.state, view(at));
  const CellMap cells = one.key.state.cells;
  const bool used_dot = one.key.open().settle(next_dot(at), clock(at));
  if (used_dot || options_.has_old_copy) oracle_.settle(one.node, clock(at));
  if (!used_dot) return nullptr;
  if (one.key.state.cells != cells) return "an expiry has changed a cell";
  wrote(at);
  return after_background(at, before);
}

const char* Cluster::free_values(std::size_t at) {
  const std::string before = text_of(replicas_[at].key.state, view(at));
  replicas_[at].key.open().free_values(replicas_[at].freeing);
  return after_background(at, before);
}

const char* Cluster::collect(std::size_t at) {
  Replica& one = replicas_[at];
  VersionVector stable = one.vector;
  for (std::size_t member = 0; member < size(); ++member) {
    if (!has_news(member, at)) one.claims[member] = replicas_[member].vector;
    stable.meet(one.claims[member]);
  }
  const std::string before = text_of(one.key.state, view(at));
  one.trimmed.join(stable);
  if (one.key.open().collect(one.vector, stable, next_dot(at), one.collection)) {
    ++counts_.collections;
    if (options_.has_old_copy) {
      const KeyHead& head = one.key.state.head;
      Events deleted;
      for (const auto& event : oracle_.events()) {
        deleted[event->id] = event->write_id && head.is_cleared(event->write_id);
      }
      oracle_.finalize(one.node, deleted & one.node.known, head.ttls().empty());
    }
    wrote(at);
  }
  return after_background(at, before);
}

const char* Cluster::set_clock(std::size_t at, std::int64_t ahead, bool verified) {
  Replica& one = replicas_[at];
  one.ahead = ahead;
  if (verified || one.verified_at < 0) one.verified_at = verified ? -1 : now_;
  return check_reads(at);
}

void Cluster::copy_directory(std::size_t at) {
  CAPSTAN_ASSERT(options_.has_old_copy);
  copy_ = std::make_shared<const Replica>(replicas_[at]);
  copy_of_ = at;
}

// The engine gives the copy's writes timestamps above every collected delete, and refuses late
// writes of the previous actor.
const char* Cluster::start_copy() {
  const std::uint64_t stamp = std::ranges::max(replicas_, {}, &Replica::stamp).stamp;
  Replica& one = replicas_[copy_of_];
  one = *std::exchange(copy_, nullptr);
  ++one.actor.incarnation;
  one.node.actor = size();
  one.stamp = stamp;
  std::erase_if(messages_, [&](const Message& message) { return message.from == copy_of_; });
  return after_step(copy_of_);
}

const char* Cluster::finish() {
  for (Replica& one : replicas_) {
    one.ahead = 0;
    one.verified_at = -1;
    one.collection = {};
  }
  const char* broken = sync_all();
  now_ += 1000;
  for (int round = 0; round < 3; ++round) {
    for (std::size_t at = 0; at < size() && broken == nullptr; ++at) {
      broken = settle(at);
      broken = broken != nullptr ? broken : sync_all();
      broken = broken != nullptr ? broken : collect(at);
    }
  }
  for (std::size_t at = 0; at < size() && broken == nullptr; ++at) {
    if (view(at).exists() && every_write_had_ttl_) return "a key has outlived every TTL";
    if (!view(at).exists() && !replicas_[at].key.empty()) return "an absent key is still stored";
  }
  return broken;
}

const char* Cluster::after_background(std::size_t at, const std::string& read_before) {
  if (text_of(replicas_[at].key.state, view(at)) != read_before) {
    return "background work has changed a read";
  }
  return after_step(at);
}

const char* Cluster::after_step(std::size_t at) {
  ReplicatedKey::Sweep all;
  if (options_.frees_at_once) replicas_[at].key.open().free_values(all);
  const char* broken = check_reads(at);
  return broken != nullptr ? broken : check_joins(at);
}

// A later merge or a corrected clock can show these values and totals.
const char* Cluster::check_parts(std::size_t at) const {
  const KeyState& state = replicas_[at].key.state;
  const DotSpans retained = state.head.retained();
  const std::vector<Dot> edges = state.head.edges();
  for (const auto& [element, cell] : state.cells) {
    if (cell.reg.is_shown(retained) && !cell.reg.value) return "a value was freed";
    for (const Dot& edge : edges) {
      const KeySlot* slot = cell.find(edge.actor);
      if (slot == nullptr || edge.sequence < slot->removed) continue;
      std::int64_t later = 0;
      for (const auto& event : oracle_.events()) {
        const auto& [actor, sequence] = event->write_id;
        if (event->element == element && actor == edge.actor && sequence > edge.sequence &&
            sequence >= slot->begun && sequence <= slot->last) {
          later += event->amount;
        }
      }
      if (slot->total_at(slot->last) - slot->total_at(edge.sequence) != later) {
        return "a total was dropped";
      }
    }
  }
  return nullptr;
}

const char* Cluster::check_reads(std::size_t at) const {
  if (const char* broken = check_parts(at)) return broken;
  Oracle oracle = oracle_;
  Oracle::Node node = replicas_[at].node;
  oracle.settle(node, clock(at));
  const Expected want = oracle.expect(node.known);
  const KeyView got = view(at);
  bool exists = false;
  for (const auto& [name, element] : want.elements) {
    if (const char* broken = check_element(got.read(name), element)) return broken;
    exists |= got.read(name).exists();
  }
  if (got.exists() != exists) return "the key exists without contents, or the reverse";
  if (!exists) return nullptr;
  if (got.deadline() != (want.ttl == nullptr ? kPersist : want.ttl->deadline)) {
    return "the deadline is wrong";
  }
  return got.lease() == (want.ttl == nullptr ? 0 : want.ttl->lease) ? nullptr
                                                                    : "the lease is wrong";
}

const char* Cluster::check_joins(std::size_t at) const {
  const KeyState& a = replicas_[at].key.state;
  const VersionVector& a_saw = replicas_[at].vector;
  if (joined_states(a, a_saw, a, a_saw) != a) return "the join is not idempotent";
  for (std::size_t second = 0; second < size(); ++second) {
    if (second == at) continue;
    const KeyState& b = replicas_[second].key.state;
    const VersionVector& b_saw = replicas_[second].vector;
    if (a_saw == b_saw && stored_text(a) != stored_text(b)) {
      return "equal vectors have different contents";
    }
    const KeyState ab = joined_states(a, a_saw, b, b_saw);
    if (ab != joined_states(b, b_saw, a, a_saw)) return "the join is not commutative";
    for (std::size_t third = 0; third < size(); ++third) {
      if (third == at || third == second) continue;
      const KeyState& c = replicas_[third].key.state;
      const VersionVector& c_saw = replicas_[third].vector;
      const KeyState left = joined_states(ab, joined(a_saw, b_saw), c, c_saw);
      const KeyState right =
          joined_states(a, a_saw, joined_states(b, b_saw, c, c_saw), joined(b_saw, c_saw));
      if (stored_text(left) != stored_text(right)) return "the join is not associative";
    }
  }
  return nullptr;
}

const char* Cluster::check_losses(std::size_t at, const Events& ours, const Events& theirs,
                                  const std::vector<KeyLoss>& losses) const {
  Oracle oracle = oracle_;
  Oracle::Node node{replicas_[at].node.actor, ours};
  oracle.settle(node, clock(at));
  const Expected before = oracle.expect(node.known),
                 after = oracle.expect(replicas_[at].node.known);
  const bool is_renewed = std::ranges::find_first_of(before.ttls, after.ttls) != before.ttls.end();
  for (const auto& [name, was] : before.elements) {
    const Expected::Element is = after.element(name);
    std::int64_t listed_sum = 0;
    bool lists_value = false;
    for (const KeyLoss& loss : losses) {
      if (loss.element != name) continue;
      listed_sum |= loss.contents.sum.value_or(0).narrow().value_or(-1);
      lists_value |= was.shows_value && loss.contents.value == value_of(was.winner->stamp);
      if (is.shows_value && loss.dot == is.winner->write_id) return "a visible value is listed";
    }
    if ((listed_sum & is.must_sum) != 0) return "a visible increment is listed";
    if (was.shows_value && !lists_value) {
      if (is.winner != was.winner && !theirs[was.winner->id]) return "a lost value is not listed";
      if (is_renewed && !is.shows_value && !is.winner->deletes && !after.cleared[is.winner->id] &&
          !after.cleared[was.winner->id]) {
        return "a renewed key has lost a value to an expiry, which is not listed";
      }
    }
    for (const auto& event : oracle.events()) {
      if (event->element != name || event->amount == 0) continue;
      const bool is_deleted = after.cleared[event->id] || after.removed[event->id];
      const bool is_listed = (listed_sum & event->amount) != 0;
      if (is_deleted && is_listed) return "a deleted increment is listed";
      if (is_renewed && before.must[event->id] && !after.may[event->id] && !is_deleted &&
          !is_listed) {
        return "a renewed key has lost an increment to an expiry, which is not listed";
      }
    }
  }
  return nullptr;
}

std::uint64_t Cluster::fingerprint() const {
  Fingerprint hash;
  hash.add(now_, every_write_had_ttl_);
  for (const Replica& one : replicas_) hash.add(one);
  for (const auto& event : oracle_.events()) hash.add(*event);
  for (const Message& message : messages_) hash.add(message.to, message.base, *message.sender);
  if (copy_ != nullptr) hash.add(copy_of_, *copy_);
  return hash.value();
}

}  // namespace capstan::key_test
