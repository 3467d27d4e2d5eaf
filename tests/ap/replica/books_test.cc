// What becomes of writes, as the nodes' books have it together (ap/replica/books.h), and of those that were
// accepted while members were out of reach (ap/engine/episodes.h).
#include "ap/replica/books.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

using Episode = EpisodesResult::Episode;

WriteId command(EngineWorld& world, std::size_t node, std::vector<std::string> args) {
  return world.get(node, TxnRequest{{}, {{DataRequest{std::move(args)}}}, {}, true}).write_id;
}

// Under the first word that any of the nodes has for each.
std::vector<WriteFate> fates(EngineWorld& world, std::vector<WriteRange> writes) {
  std::vector<WriteFate> first;
  for (std::size_t node = 0; node < 3; ++node) {
    const auto part = std::get<FatesResult>(world.get(node, FatesRequest{writes}).body);
    CHECK(part.all_kept);
    std::size_t at = 0;
    for (const FatesResult::Run& run : part.runs) {
      for (std::uint64_t i = 0; i < run.count; ++i, ++at) {
        if (at == first.size()) first.push_back(WriteFate::kNowhere);
        first[at] = std::min(first[at], run.fate);
      }
    }
    CHECK(at == first.size());
  }
  return first;
}
WriteFate fate(EngineWorld& world, const WriteId& id) {
  return fates(world, {{id.actor, {id.sequence.value - 1}, id.sequence}}).at(0);
}

std::vector<Episode> episodes(EngineWorld& world, std::size_t node) {
  return std::get<EpisodesResult>(world.get(node, EpisodesRequest{}).body).episodes;
}

}  // namespace

TEST_CASE("ap books: all that is in a number is merged, until a reset that had seen it") {
  for (const bool crashes : {false, true}) {
    CAPTURE(crashes);
    EngineWorld world(3);
    std::vector<WriteId> ours;
    for (int i = 0; i < 3; ++i) {
      ours.push_back(command(world, 0, {"incr", "n"}));
      command(world, 0, {"incr", "other"});  // between them, and not reset with them
    }
    const WriteId theirs = command(world, 1, {"incr", "n"});
    CHECK(world.run_until_equal(50) >= 0);
    for (const WriteId& id : ours) CHECK(fate(world, id) == WriteFate::kMerged);
    world.cut({{0}, {1, 2}});
    world.run(100);
    const WriteId unseen = command(world, 0, {"incr", "n"});
    const WriteId reset = command(world, 1, {"del", "n"});
    if (crashes) {
      world.crash(0);
      world.start(0);
    }
    world.heal();
    CHECK(world.run_until_equal(100) >= 0);
    CHECK(world.read(2, "n") == "1");
    for (const WriteId& id : ours) CHECK(fate(world, id) == WriteFate::kSuperseded);
    CHECK(fate(world, theirs) == WriteFate::kSuperseded);
    CHECK(fate(world, unseen) == WriteFate::kMerged);
    CHECK(fate(world, reset) == WriteFate::kMerged);
    const Actor actor = ours[0].actor;
    CHECK(fates(world, {{actor, {}, {6}}}) ==
          std::vector{WriteFate::kSuperseded, WriteFate::kMerged, WriteFate::kSuperseded,
                      WriteFate::kMerged, WriteFate::kSuperseded, WriteFate::kMerged});
    world.run(200);  // what is gone is collected by now
    CHECK(fate(world, reset) == WriteFate::kMerged);
    CHECK(fate(world, ours[1]) == WriteFate::kSuperseded);
  }
}

TEST_CASE("ap books: all that was in a number expires with it, whoever added it") {
  EngineWorld world(3);
  const WriteId first = command(world, 2, {"incr", "n"});
  const WriteId second = command(world, 2, {"incr", "n"});
  command(world, 2, {"pexpire", "n", "500"});
  world.run(300);
  CHECK(!world.read(2, "n"));
  CHECK(fate(world, first) == WriteFate::kExpired);
  CHECK(fate(world, second) == WriteFate::kExpired);
}

TEST_CASE("ap books: elements, flags and values beside each other are merged; registers never") {
  EngineWorld world(3);
  world.cut({{0}, {1, 2}});
  world.run(100);
  std::vector<WriteId> merged, registers;
  for (const std::size_t node : {0u, 1u}) {
    const std::string x = "x" + std::to_string(node);
    merged.push_back(command(world, node, {"sadd", "s", "both"}));
    merged.push_back(command(world, node, {"sadd", "s", x}));
    merged.push_back(command(world, node, {"mv.set", "m", x}));
    merged.push_back(command(world, node, {"flag.enable", "f"}));
    registers.push_back(world.put(node, "k" + x, "v").write_id);
    registers.push_back(command(world, node, {"hset", "h", x, "v"}));
  }
  const WriteId added = command(world, 0, {"sadd", "s", "gone"});
  const WriteId removed = command(world, 0, {"srem", "s", "gone"});
  world.heal();
  CHECK(world.run_until_equal(100) >= 0);
  for (int again = 0; again < 2; ++again) {
    for (const WriteId& id : merged) CHECK(fate(world, id) == WriteFate::kMerged);
    for (const WriteId& id : registers) CHECK(fate(world, id) == WriteFate::kSurvived);
    CHECK(fate(world, added) == WriteFate::kSuperseded);
    CHECK(fate(world, removed) == WriteFate::kMerged);
    world.run(200);  // collected
  }
  const WriteId back = command(world, 1, {"sadd", "s", "gone"});
  CHECK(fate(world, back) == WriteFate::kMerged);
}

TEST_CASE("ap books: a list of writes that is none is refused") {
  EngineWorld world(3);
  const Actor actor{{1}, 1};
  CHECK(world.get(0, FatesRequest{{{actor, {2}, {1}}}}).reason == Reason::kInvalid);
  CHECK(world.get(0, FatesRequest{{{actor, {0}, {UINT64_MAX}}}}).reason == Reason::kInvalid);
}

TEST_CASE("ap episodes: one spans a cut and the writes in it; a start is none") {
  EngineWorld world(3);
  world.put(0, "before", "v");
  world.run(50);
  for (std::size_t node = 0; node < 3; ++node) CHECK(episodes(world, node).empty());
  world.cut({{0}, {1, 2}});
  world.run(100);
  world.put(0, "k", "left");
  world.put(1, "k", "right");
  world.put(1, "k", "right again");
  const Episode open = episodes(world, 0).at(0);
  CHECK(open.ended == 0);
  CHECK(open.away == std::vector<std::string>{"n2", "n3"});
  CHECK(open.writes.at(0).after == Sequence{1});
  CHECK(open.writes.at(0).upto == Sequence{2});
  world.heal();
  world.run(100);
  world.put(0, "after", "v");
  std::vector<WriteRange> all;
  for (std::size_t node = 0; node < 3; ++node) {
    CAPTURE(node);
    REQUIRE(episodes(world, node).size() == 1);
    const Episode episode = episodes(world, node)[0];
    CHECK(episode.settled);
    CHECK(episode.ended > episode.began);
    REQUIRE(episode.writes.size() == 1);
    const WriteRange& writes = episode.writes[0];
    CHECK(writes.upto.value - writes.after.value == (node == 2 ? 0 : node + 1));
    all.push_back(writes);
  }
  CHECK(fates(world, all) ==
        std::vector{WriteFate::kLost, WriteFate::kSuperseded, WriteFate::kSurvived});

  world.cut({{0, 1}, {2}});
  world.run(100);
  world.heal();
  world.run(100);
  REQUIRE(episodes(world, 0).size() == 2);
  CHECK(episodes(world, 0)[1].away == std::vector<std::string>{"n3"});
}

TEST_CASE("ap episodes: a crash within one adds the writes of the new life") {
  for (const bool checkpoint : {false, true}) {
    CAPTURE(checkpoint);
    EngineWorld world(3);
    world.put(0, "before", "v");
    world.run(50);
    world.cut({{0}, {1, 2}});
    world.run(100);
    world.put(0, "a", "1");
    if (checkpoint) world.run(300);
    world.put(0, "a", "2");
    world.crash(0);
    world.start(0);
    world.put(0, "a", "3");
    world.run(50);
    world.heal();
    world.run(100);
    REQUIRE(episodes(world, 0).size() == 1);
    const Episode episode = episodes(world, 0)[0];
    CHECK(episode.settled);
    REQUIRE(episode.writes.size() == 2);
    CHECK(episode.writes[0].after == Sequence{1});
    CHECK(episode.writes[0].upto == Sequence{3});
    CHECK(episode.writes[1].actor.incarnation == 2);
    CHECK(episode.writes[1].upto == Sequence{1});
    CHECK(fates(world, episode.writes) ==
          std::vector{WriteFate::kSuperseded, WriteFate::kSuperseded, WriteFate::kSurvived});
  }
}

TEST_CASE("ap episodes: who starts alone and takes a write has one; what it heard before is kept") {
  EngineWorld world(3);
  world.crash(0);
  world.cut({{0}, {1, 2}});
  world.start(0);
  world.run(100);
  CHECK(episodes(world, 0).empty());
  world.put(0, "k", "v");
  REQUIRE(episodes(world, 0).size() == 1);
  CHECK(episodes(world, 0)[0].writes.at(0).upto == Sequence{1});
  world.heal();
  world.run(100);
  CHECK(episodes(world, 0)[0].settled);
}

}  // namespace capstan::ap::test
