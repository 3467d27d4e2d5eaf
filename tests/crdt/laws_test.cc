// The laws of merging, checked on the functions that the AP replica calls.
#include <doctest/doctest.h>

#include <array>
#include <map>
#include <tuple>

#include "ap/legacy/seal_rules.h"
#include "core/util/random.h"
#include "crdt/cell.h"
#include "crdt/deny_wins_register.h"
#include "crdt/escrow.h"
#include "crdt/expiry_register.h"
#include "crdt/hyperloglog.h"
#include "crdt/remove_wins_set.h"
#include "crdt/version_vector.h"

namespace capstan {
namespace {

Dot dot_of(std::uint64_t node, std::uint64_t sequence) { return {{{node}, 1}, {sequence}}; }

// One key on one replica, with the replica's causal context.
struct Side {
  ReplicatedCell cell;
  VersionVector seen;

  RegisterMerge merge(const Side& other) {
    const auto we_saw = [&](const Dot& dot) { return seen.covers(dot); };
    const auto they_saw = [&](const Dot& dot) { return other.seen.covers(dot); };
    ReplicatedCell incoming = other.cell;
    if (we_saw(incoming.tag.dot)) incoming.tag = {};
    drop_collected_slots(cell, incoming, we_saw);
    CellMerge merged = merge_cell(cell, incoming, we_saw, they_saw, {});
    const RegisterMerge outcome = merged.outcome;
    if (merged.changed) cell = std::move(merged).result(cell, incoming);
    seen.join(other.seen);
    return outcome;
  }
  auto state() const {
    return std::tuple(cell.tag, cell.deletes, cell.value, cell.counter, cell.siblings, seen);
  }
};

Side operator+(Side a, const Side& b) {
  a.merge(b);
  return a;
}

// Applies a random operation. The clock is causal, and ties between replicas are common.
void write_at_random(Side& side, std::uint64_t node, Rng& rng) {
  const Dot dot = dot_of(node, side.seen.of({{node}, 1}).value + 1);
  const std::string value = std::to_string(node) + "." + std::to_string(dot.sequence.value);
  ReplicatedCell& cell = side.cell;
  const std::uint64_t kind = rng.below(6);
  if (kind < 2) {
    cell.tag = {{cell.tag.stamp.value + 1 + rng.below(2)}, dot};
    cell.deletes = kind == 1;
    cell.value = cell.deletes ? "" : value;
  }
  if (kind == 1 || kind == 2) cell.counter.reset(dot);
  if (kind == 3) {
    const char* const amounts[] = {"0",
                                   "1",
                                   "-4",
                                   "0.1",
                                   "-0.00000000000000001",
                                   "9223372036854775807",
                                   "-100000000000000000000.5"};
    const Amount by = Amount::parse(amounts[rng.below(std::size(amounts))]).value();
    cell.counter.add(dot, by, by.is_integer() ? CounterKind::kInteger : CounterKind::kFloat);
  }
  if (kind > 3) cell.siblings.assign(dot, kind == 4 ? std::optional(value) : std::nullopt);
  side.seen.raise(dot.actor, dot.sequence);
}

Siblings siblings_of(std::initializer_list<std::optional<std::string>> values) {
  Siblings siblings;
  for (const auto& value : values) siblings.take({dot_of(siblings.all().size() + 1, 1), value});
  return siblings;
}

TEST_CASE("cell: the merge is commutative, associative and idempotent, and the last writer wins") {
  std::map<RegisterMerge, int> outcomes;
  for (std::uint64_t seed = 1; seed <= 500; ++seed) {
    CAPTURE(seed);
    Rng rng{seed};
    std::array<Side, 3> sides;
    for (int step = 0; step < 30; ++step) {
      const std::uint64_t i = rng.below(3), j = rng.below(3);
      if (rng.below(2) == 0) {
        write_at_random(sides[i], i + 1, rng);
      } else if (i != j) {
        const LwwTag before = sides[i].cell.tag, other = sides[j].cell.tag;
        const bool concurrent =
            !sides[i].seen.covers(other.dot) && !sides[j].seen.covers(before.dot);
        const RegisterMerge outcome = sides[i].merge(sides[j]);
        ++outcomes[outcome];
        REQUIRE(sides[i].cell.tag == std::max(before, other));
        REQUIRE(concurrent ==
                (outcome == RegisterMerge::kLocalLost || outcome == RegisterMerge::kIncomingLost));
      }
      const auto& [a, b, c] = sides;
      REQUIRE(((a + b).state() == (b + a).state()));
      REQUIRE((((a + b) + c).state() == (a + (b + c)).state()));
      REQUIRE(((a + a).state() == a.state()));
      REQUIRE(((a + b) + c).cell.counter.value().text() ==
              (c + (b + a)).cell.counter.value().text());
    }
  }
  CHECK(outcomes.size() == 5);
}

TEST_CASE("cell: a stale replica does not restore a garbage-collected counter slot") {
  Side stale;
  stale.cell.counter.add(dot_of(1, 1), 5);
  stale.seen.raise({{1}, 1}, {1});
  const Side collected{{}, stale.seen};
  CHECK((collected + stale).cell.empty());
  CHECK((Side{} + stale).cell.counter.value() == 5);
}

TEST_CASE("cell: a delta without siblings keeps them, and a whole state removes those it saw") {
  ReplicatedCell local;
  local.siblings = siblings_of({"x"});
  const auto saw = [](const Dot&) { return true; };
  CHECK(!merge_cell(local, {}, saw, saw, {.whole_state = false}).changed);
  CHECK(merge_cell(local, {}, saw, saw, {.whole_state = true}).siblings.empty());
}

TEST_CASE("cell: causality outranks the timestamp only on the node that wrote it") {
  ReplicatedCell local, incoming;
  local.tag = {{9}, dot_of(1, 1)};
  incoming.tag = {{5}, dot_of(2, 1)};
  const auto saw = [](const Dot&) { return true; };
  CHECK(merge_register(local, incoming, saw, {1}) == RegisterMerge::kSuperseded);
  CHECK(merge_register(local, incoming, saw, {3}) == RegisterMerge::kIncomingLost);
}

TEST_CASE("deny-wins register: a denial wins in any position, otherwise the greatest grant") {
  CHECK(winning_grant(siblings_of({"a", std::nullopt, "c", "b"})) == "c");
  CHECK(!winning_grant(siblings_of({"a", "-"})));
  CHECK(!winning_grant(siblings_of({"-", "a"})));
  CHECK(!winning_grant(siblings_of({std::nullopt})));
}

TEST_CASE("expiry register: the latest time that belongs to the current write wins") {
  const std::vector<Moment> times{{3, 0, dot_of(1, 1)}, {9, 0, dot_of(2, 1)}, {5, 0, dot_of(1, 1)}};
  CHECK(latest_expiry(times)->ms == 9);
  CHECK(latest_expiry(applicable_expiries(times, dot_of(1, 1)))->ms == 5);
  CHECK(applicable_expiries(times, dot_of(3, 1)).empty());
}

TEST_CASE("expiry context: the join is commutative, associative and idempotent, and only grows") {
  Rng rng{1};
  const auto random_dot = [&] {
    return Dot{{{rng.below(3) + 1}, static_cast<Incarnation>(rng.below(3))}, {rng.below(4) + 1}};
  };
  const auto join = [](ExpiryContext a, const ExpiryContext& b) {
    a.join(b);
    return a;
  };
  for (int round = 0; round < 500; ++round) {
    std::array<ExpiryContext, 3> contexts;
    for (int i = 0; i < 6; ++i) {
      const Dot dot = random_dot();
      contexts[rng.below(3)].join(ExpiryContext({{dot.actor, dot.sequence}}));
    }
    const auto& [a, b, c] = contexts;
    CHECK((join(a, b) == join(b, a)));
    CHECK((join(join(a, b), c) == join(a, join(b, c))));
    CHECK((join(a, a) == a));
    const Dot dot = random_dot();
    CHECK(join(a, b).covers(dot) == (a.covers(dot) || b.covers(dot)));
    const Dot end = random_dot();
    ExpiryContext cut = a;
    cut.end_before(end);
    if (a.covers(end) && dot.actor.node == end.actor.node && !(dot < end)) {
      CHECK(!cut.covers(dot));
    } else if (end.sequence.value > 1) {
      CHECK(cut.covers(dot) == a.covers(dot));
    } else {
      CHECK(cut.covers(dot) <= a.covers(dot));
    }
  }
}

TEST_CASE("expiry context: it covers the same writes as its version vector") {
  Rng rng{1};
  std::size_t shortened = 0;
  for (int round = 0; round < 5000; ++round) {
    VersionVector written, stable, a, b;
    for (std::uint64_t node = 1; node <= 2; ++node) {
      for (Incarnation incarnation = 1; incarnation <= 4; ++incarnation) {
        const Actor actor{{node}, incarnation};
        const Sequence last{rng.below(3)};
        written.raise(actor, last);
        for (VersionVector* part : {&stable, &a, &b}) {
          part->raise(actor, rng.chance(0.5) ? last : Sequence{rng.below(last.value + 1)});
        }
      }
    }
    const ExpiryContext of_a = ExpiryContext::of(a, written, stable);
    const ExpiryContext of_b = ExpiryContext::of(b, round % 2 == 0 ? b : written,
                                                 round % 2 == 0 ? VersionVector() : stable);
    ExpiryContext either = of_a, both = of_a;
    either.join(of_b);
    both.meet(of_b);
    shortened += of_a.entries().entries().size() < a.entries().size() ? 1U : 0U;
    for (const auto& [actor, last] : written.entries()) {
      for (Dot dot{actor, {1}}; dot.sequence <= last; dot.sequence = next(dot.sequence)) {
        REQUIRE(of_a.covers(dot) == a.covers(dot));
        REQUIRE(of_b.covers(dot) == b.covers(dot));
        REQUIRE(either.covers(dot) == (a.covers(dot) || b.covers(dot)));
        REQUIRE(both.covers(dot) == (a.covers(dot) && b.covers(dot)));
      }
    }
    const ExpiryContext exact = ExpiryContext::exact(a), expanded = of_a.expanded(a, a);
    for (int sample = 0; sample < 10; ++sample) {  // also writes that nobody knew
      const Dot dot{{{1 + rng.below(2)}, static_cast<Incarnation>(1 + rng.below(4))}, {1 + rng.below(4)}};
      REQUIRE(exact.covers(dot) == a.covers(dot));
      REQUIRE(expanded.covers(dot) == a.covers(dot));
    }
    CHECK((of_a.expanded(a, {}) == of_a));
    CHECK(ExpiryContext::of(written, written, written).entries().entries().size() <= 2);
  }
  CHECK(shortened > 1000);
}

TEST_CASE("expiry register: seals remove exactly the increments that they saw, in any order") {
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    Rng rng{seed};
    std::array<Side, 3> sides;
    std::vector<Moment> seals;
    std::int64_t expired = 0;  // each increment is one bit
    for (int step = 0; step < 20; ++step) {
      const std::uint64_t i = rng.below(3), kind = rng.below(5);
      Side& side = sides[i];
      if (kind < 3) {
        const Dot dot = dot_of(i + 1, side.seen.of({{i + 1}, 1}).value + 1);
        side.cell.counter.add(dot, std::int64_t{1} << step);
        side.seen.raise(dot.actor, dot.sequence);
      } else if (kind == 3) {
        side.merge(sides[rng.below(3)] + Side());
      } else {
        seals.push_back(
            {step, 0, {}, Moment::State::kSealed, {}, ExpiryContext(side.seen), side.cell.counter});
        expired |= side.cell.counter.value().narrow().value();
      }
    }
    ReplicatedCell cell = (sides[0] + sides[1] + sides[2]).cell;
    const CellPart part = ap::legacy::sealed_part(seals, cell, true);
    REQUIRE(part.counter.value() == expired);
    REQUIRE((ap::legacy::sealed_part({seals.rbegin(), seals.rend()}, cell, true) == part));

    std::vector<Moment> outlasted = seals;
    outlasted.push_back({.ms = 99, .content = {}, .seen = ExpiryContext()});
    REQUIRE((ap::legacy::sealed_part(outlasted, cell, true) == part));
    outlasted.back().seen = ExpiryContext((sides[0] + sides[1] + sides[2]).seen);
    REQUIRE(ap::legacy::sealed_part(outlasted, cell, true).empty());

    cell.counter.remove(part.counter);
    REQUIRE(ap::legacy::sealed_part(seals, cell, true).empty());
  }
}

TEST_CASE("remove-wins set: an addition survives only if it saw every clear") {
  const std::string a(8, 'a'), b(8, 'b');
  CHECK(remove_wins::addition_survives("", ""));
  CHECK(remove_wins::addition_survives(b + a, a + b));
  CHECK(!remove_wins::addition_survives(a, a + b));
  CHECK(!remove_wins::addition_survives(a + b, "aaaabbbb"));
}

TEST_CASE("escrow: decrements and transfers on stale replicas never overdraw the counter") {
  const std::array<std::string, 3> names{"a", "b", "c"};
  for (std::uint64_t seed = 1; seed <= 300; ++seed) {
    CAPTURE(seed);
    Rng rng{seed};
    std::array<std::map<std::string, Counter>, 3> replicas;
    std::int64_t stock = 0;
    for (std::uint64_t step = 1; step <= 60; ++step) {
      const std::uint64_t i = rng.below(3), j = rng.below(3), kind = rng.below(4);
      const auto amount = static_cast<std::int64_t>(rng.below(9) + 1);
      const auto add = [&](const std::string& owner, std::int64_t by) {
        replicas[i][owner].add(dot_of(i + 1, step), by);
        stock += by;
      };
      escrow::Rights rights;
      for (const auto& [owner, counter] : replicas[i])
        rights.emplace_back(owner, counter.value().narrow().value());
      const std::int64_t usable = escrow::balance(rights, names[i]).usable;
      if (kind == 0) add(names[i], amount);
      if (kind == 1 && amount <= usable) {
        escrow::decrement(rights, names[i], amount,
                          [&](const std::string& owner, std::int64_t part) { add(owner, -part); });
      }
      if (kind == 2 && i != j) {
        add(names[i], -escrow::transfer(usable, amount));
        add(names[j], escrow::transfer(usable, amount));
      }
      if (kind == 3) {
        for (const auto& [owner, counter] : replicas[j]) replicas[i][owner].merge(counter);
      }
      REQUIRE(stock >= 0);
      REQUIRE(replicas[i][names[i]].value().narrow().value() >= 0);
    }
  }
}

TEST_CASE("hyperloglog: order and repetition do not matter, and the error is within 3 sigma") {
  HyperLogLog forward, backward;
  const auto add = [](HyperLogLog& sketch, int element) {
    const auto [index, rank] = HyperLogLog::position_of(std::to_string(element));
    sketch.raise(index, rank);
  };
  for (int i = 0; i < 100'000; ++i) add(forward, i);
  for (int i = 200'000; i > 0; --i) add(backward, (i - 1) / 2);
  CHECK(forward.estimate() == backward.estimate());
  CHECK(std::abs(forward.estimate() - 100'000) < 2'430);
}

TEST_CASE("version vector: the join is commutative, associative and idempotent") {
  Rng rng{1};
  for (int round = 0; round < 500; ++round) {
    std::array<VersionVector, 3> vectors;
    for (int i = 0; i < 6; ++i)
      vectors[rng.below(3)].raise({{rng.below(3) + 1}, 1}, {rng.below(5)});
    const auto& [a, b, c] = vectors;
    CHECK((joined(a, b) == joined(b, a)));
    CHECK((joined(joined(a, b), c) == joined(a, joined(b, c))));
    CHECK((joined(a, a) == a));
  }
}

}  // namespace
}  // namespace capstan
