#include "ap/engine/left_out.h"

#include <doctest/doctest.h>

#include <string>

using namespace capstan;
using namespace capstan::ap;

namespace {

constexpr Actor kA{{1}, 1}, kB{{2}, 1}, kAway{{3}, 1};

Cell written(std::string value, std::uint64_t stamp, const Dot& dot) {
  Cell cell;
  cell.tag = {{stamp}, dot};
  cell.value = std::move(value);
  return cell;
}
Cell added(const Cell& to, const Dot& dot, std::int64_t by) {
  Cell cell = to;
  cell.counter.add(dot, by);
  return cell;
}

// What is told once is not told again.
void check_settled(const Cell& ours, const Beyond& told, const VersionVector& cut) {
  const Beyond again = beyond(ours, told.outline, cut);
  CHECK(again.orphans.empty());
  CHECK(again.outline.empty());
}

}  // namespace

TEST_CASE("left out: of a number only what nobody else had is told") {
  const VersionVector cut{{kA, {2}}, {kAway, {1}}};
  const Cell before = added(added({}, {kA, {1}}, 5), {kAway, {1}}, 2);
  const Cell theirs = added(before, {kA, {2}}, 10);
  const Cell ours = added(before, {kAway, {2}}, 4);
  const Beyond told = beyond(ours, outline_of(theirs), cut);
  REQUIRE(told.orphans.size() == 1);
  CHECK(told.orphans[0].added == 4);
  check_settled(ours, told, cut);
  CHECK(beyond(before, outline_of(theirs), cut).orphans.empty());
}

TEST_CASE("left out: fractions and sums beyond 64 bits are reported exactly") {
  Cell ours;
  ours.counter.add({kAway, {1}}, Amount::parse("-0.25").value(), CounterKind::kFloat);
  const Beyond fraction = beyond(ours, std::nullopt, {});
  REQUIRE(fraction.orphans.size() == 1);
  CHECK(fraction.orphans[0].added_decimal == "-0.25");
  CHECK(!fraction.orphans[0].added);
  check_settled(ours, fraction, {});

  const Beyond wide = beyond(added(added({}, {kB, {1}}, INT64_MAX), {kAway, {1}}, 7), {}, {});
  REQUIRE(wide.orphans.size() == 2);
  CHECK(wide.orphans[0].added == INT64_MAX);
  CHECK(wide.orphans[1].added == 7);
}

TEST_CASE("left out: who deleted a number takes away what it had seen") {
  const VersionVector cut{{kA, {2}}};
  const Cell before = added({}, {kA, {1}}, 5);
  Cell ours = before;
  ours.counter.reset({kAway, {1}});
  const Beyond alone = beyond(ours, outline_of(before), cut);
  REQUIRE(alone.orphans.size() == 1);
  CHECK(!alone.orphans[0].value);
  CHECK(!alone.orphans[0].added);
  const Beyond beside = beyond(ours, outline_of(added(before, {kA, {2}}, 10)), cut);
  REQUIRE(beside.orphans.size() == 1);
  CHECK(beside.orphans[0].added == -5);
  check_settled(ours, beside, cut);
}

TEST_CASE("left out: of values the later stays, and the other one is for people to look at") {
  const VersionVector cut{{kA, {1}}, {kB, {1}}};
  const Cell ours = written("ours", 5, {kAway, {1}});
  for (const std::uint64_t stamp : {4U, 6U}) {
    CAPTURE(stamp);
    const Beyond told = beyond(ours, outline_of(written("theirs", stamp, {kA, {1}})), cut);
    REQUIRE(told.orphans.size() == 1);
    CHECK(told.orphans[0].value == "ours");
    CHECK(told.outdone == (stamp == 6));
    check_settled(ours, told, cut);
  }
  const Beyond unseen = beyond(ours, std::nullopt, cut);
  CHECK(unseen.orphans.size() == 1);
  CHECK(!unseen.outdone);
  CHECK(beyond(written("old", 3, {kB, {1}}), std::nullopt, cut).orphans.empty());
}

TEST_CASE("left out: two that were away together tell what both had once") {
  const VersionVector cut{{kA, {1}}};
  const Cell theirs = added({}, {kA, {1}}, 1);
  const Cell first = added(theirs, {kB, {1}}, 20);
  const Cell second = added(first, {kAway, {1}}, 300);
  const Beyond one = beyond(first, outline_of(theirs), cut);
  const Beyond two = beyond(second, one.outline, cut);
  REQUIRE(one.orphans.size() == 1);
  REQUIRE(two.orphans.size() == 1);
  CHECK(one.orphans[0].added == 20);
  CHECK(two.orphans[0].added == 300);
}

TEST_CASE("left out: an element that only one copy has is a row of its own") {
  const Cell ours = added({}, {kAway, {1}}, 0);
  const Beyond told = beyond(ours, std::nullopt, {});
  REQUIRE(told.orphans.size() == 1);
  CHECK(told.orphans[0].value == "0");
}
