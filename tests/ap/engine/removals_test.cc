#include "tests/ap/engine/removals.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "core/util/random.h"

namespace capstan::ap::test {
namespace {

// What was asked: where its first write stands, and what its node had seen.
struct Said {
  enum class What { kAdd, kRemove, kClear } what;
  std::string element;
  Dot dot;
  VersionVector seen;
};

// Is it in, going by all that was ever said? It was added by one who had seen every clear, and each
// removal was followed by an addition that had seen it.
bool is_in(const std::vector<Said>& all, const std::string& element) {
  const auto of = [&](const Said& said, Said::What what) {
    return said.what == what && (what == Said::What::kClear || said.element == element);
  };
  const auto followed = [&](const Said& removal, const Said& said) {
    return of(said, Said::What::kAdd) && said.seen.covers(removal.dot);
  };
  return std::ranges::any_of(all,
                             [&](const Said& said) {
                               return of(said, Said::What::kAdd) &&
                                      std::ranges::all_of(all, [&](const Said& clear) {
                                        return !of(clear, Said::What::kClear) ||
                                               followed(clear, said);
                                      });
                             }) &&
         std::ranges::all_of(all, [&](const Said& removal) {
           return !of(removal, Said::What::kRemove) ||
                  std::ranges::any_of(all,
                                      [&](const Said& said) { return followed(removal, said); });
         });
}

}  // namespace

TEST_CASE("removals: one wins over an addition at the same time, and its word then goes") {
  CHECK(removal_waits_for_addition() == "");
  CHECK(clear_waits_for_additions() == "");
}

TEST_CASE("removals: every node logs the addition that lost, also after a restart") {
  EngineWorld world(3);
  world.run_data(0, {"rw.add", "s", "seen"});
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.run_data(2, {"rw.add", "s", "unseen"});
  world.run_data(1, {"rw.rem", "s", "seen", "unseen"});
  world.heal();
  world.run(5 * kSecondTicks);
  world.crash(0);
  world.start(0);
  for (std::size_t node = 0; node < 3; ++node) {
    const auto log = std::get<ConflictsResult>(world.get(node, ConflictsRequest{}).body);
    REQUIRE(log.conflicts.size() == 1);
    const Conflict& lost = log.conflicts.front();
    CHECK(lost.loser_value == "unseen");
    CHECK(lost.loser_id.starts_with("n3:"));
    CHECK(lost.winner_id.starts_with("n2:"));
    CHECK(lost.winner_deletes);
    CHECK(lost.rule == "remove-wins");
  }
}

TEST_CASE("removals: an eviction logs no loss to a removal that missed the cutover") {
  EngineWorld world(3);
  world.cut({{0}, {1}, {2}});
  world.run_data(0, {"rw.add", "s", "early", "late"});
  world.run_data(1, {"rw.rem", "s", "early"});
  const VersionVector cutover = joined(world.engine(0).vector(), world.engine(1).vector());
  world.run_data(1, {"rw.rem", "s", "late"});
  world.cut({{0, 1}, {2}});
  world.run(2 * kSecondTicks);
  REQUIRE(members_of(world, 0).empty());
  Engine::StoredRows rows;
  world.engine(0).rows().scan(Space::kCell, {}, {}, [&](ByteView name, ByteView cell) {
    rows.emplace_back(name, cell);
    return true;
  });
  REQUIRE(world.engine(0).evict_rows(rows, cutover, {}, true));
  const auto log = std::get<ConflictsResult>(world.get(0, ConflictsRequest{}).body);
  REQUIRE(log.conflicts.size() == 1);
  CHECK(log.conflicts.front().loser_value == "early");
}

TEST_CASE("removals: what comes after has the last word, on either side") {
  EngineWorld world(2);
  const auto number = [&](std::size_t node, std::vector<std::string> args) {
    return std::get<std::int64_t>(world.run_data(node, std::move(args)).value);
  };
  CHECK(number(0, {"rw.add", "s", "a", "b", "a"}) == 2);
  CHECK(number(0, {"rw.rem", "s", "a", "none"}) == 1);
  CHECK(number(0, {"rw.has", "s", "a"}) == 0);
  CHECK(number(0, {"rw.card", "s"}) == 1);
  world.run(5);
  CHECK(number(1, {"rw.add", "s", "a"}) == 1);
  CHECK(number(1, {"rw.card", "s"}) == 2);
  world.run(5 * kSecondTicks);
  CHECK(members_of(world, 0) == "a b ");
  CHECK_FALSE(world.engine(0).expires());
  CHECK(number(1, {"rw.clear", "s"}) == 2);
  CHECK(number(1, {"rw.add", "s", std::string("a\0b", 3), "c"}) == 2);
  CHECK(number(1, {"rw.rem", "s", std::string("a\0b", 3)}) == 1);
  CHECK(members_of(world, 1) == "c ");
  world.run(5);
  CHECK(members_of(world, 0) == "c ");
  CHECK(number(0, {"del", "s"}) == 1);
  CHECK(members_of(world, 0).empty());
}

TEST_CASE("removals: whatever the cuts, all agree with what was said") {
  std::size_t at_the_same_time = 0;
  for (std::uint64_t seed = 1; seed <= 60; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    EngineWorld world(3);
    world.run(10);
    std::vector<Said> all;
    for (int step = 0; step < 60; ++step) {
      const std::size_t node = rng.below(3);
      switch (rng.below(12)) {
        case 0:
          world.cut({{node}, {(node + 1) % 3, (node + 2) % 3}});
          break;
        case 1:
          world.heal();
          break;
        case 2:
          world.run(static_cast<int>(rng.below(3 * kSecondTicks)));
          break;
        default: {
          const std::uint64_t what = rng.below(12);
          const std::string element(1, static_cast<char>('a' + rng.below(3)));
          const Engine::Fingerprint before = world.engine(node).fingerprint();
          all.push_back({what < 6    ? Said::What::kAdd
                         : what < 11 ? Said::What::kRemove
                                     : Said::What::kClear,
                         element,
                         {before.actor, next(before.vector.of(before.actor))},
                         before.vector});
          if (what == 11) {
            world.run_data(node, {"rw.clear", "s"});
          } else {
            world.run_data(node, {what < 6 ? "rw.add" : "rw.rem", "s", element});
          }
          world.run(static_cast<int>(rng.below(4)));
        }
      }
    }
    world.heal();
    REQUIRE(world.run_until_equal(10 * kSecondTicks) >= 0);
    std::string want;
    for (const char* element : {"a", "b", "c"}) {
      if (is_in(all, element)) want += std::string(element) + ' ';
    }
    at_the_same_time += std::ranges::any_of(all, [&](const Said& removal) {
      return removal.what != Said::What::kAdd && std::ranges::any_of(all, [&](const Said& said) {
               return said.what == Said::What::kAdd && said.element == removal.element &&
                      !said.seen.covers(removal.dot) && !removal.seen.covers(said.dot);
             });
    });
    for (std::size_t node = 0; node < 3; ++node) CHECK(members_of(world, node) == want);
    world.run(6 * kSecondTicks);
    for (std::size_t node = 0; node < 3; ++node) {
      CHECK(members_of(world, node) == want);
      CHECK_FALSE(world.engine(node).expires());
    }
  }
  CHECK(at_the_same_time > 10);
}

}  // namespace capstan::ap::test
