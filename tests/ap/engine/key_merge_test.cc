// Syncs that merge keys: large ones in parts, imports and keyspace events.
#include <doctest/doctest.h>

#include <string>

#include "ap/replica/replica.h"
#include "ap/replica/saved_state.h"
#include "tests/ap/engine/key_merge_scenarios.h"

namespace capstan::ap::test {

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: a crash between two parts changes no result") {
  CHECK(crash_between_parts() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: a clock is corrected after the last part") {
  CHECK(clock_is_corrected_between_parts() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: a repeated full sync discards no later write") {
  CHECK(full_sync_is_merged_again() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: an interrupted sync keeps only the values it needs") {
  CHECK(source_of_sync_is_away() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: a sync that nobody can finish is discarded") {
  CHECK(source_of_sync_is_lost() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: other keys are served between the parts of a key") {
  EngineWorld world(3);
  use_small_slices(world);
  stage_parts(world, "set other 1", 200);
  REQUIRE(bucket_of("h") != bucket_of("other"));
  begin_merge(world);
  world.hold_checkpoints(2, true);  // no part may wait for one
  world.run(2);
  const auto large = world.submit(2, redis_txn("hlen h"));
  const auto small = world.submit(2, redis_txn("get other; incr new"));
  world.run(10);
  REQUIRE(*small);
  CHECK(reply_text(**small) == "1; 1");
  CHECK(!*large);
  world.run(kSecondTicks);
  REQUIRE(*large);
  CHECK(reply_text(**large) == "200");
}

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: a reader of a stopped store finds no partial key") {
  EngineWorld world(3);
  use_small_slices(world);
  stage_parts(world, "hset h last 1", 60);
  begin_merge(world);
  checkpoint_first_parts(world);
  int partial = 0;
  for (int tick = 0; tick < 30; ++tick, world.run(1)) {
    const EngineWorld::Backup disk = world.back_up(2);
    const MemoryBase base(disk.base);
    Table table(base);
    table.scan(Space::kMeta, kPartialMergePrefix, kStageEnd, [&](ByteView, ByteView) {
      ++partial;
      return false;
    });
    ReplicaOptions options;
    options.member = EngineWorld::id(2);
    options.node = world.store(2).node;
    Replica replica(options, table);
    Recovered wal;
    wal.records = disk.log;
    replica.recover_offline(wal);
    const auto key = replica.key_store().read("h");
    CHECK(replica.shown().covers(key->head().seen()));
    CHECK(key->cells().count(key->head().visible()) == (key->is_empty() ? 0 : 61));
  }
  CHECK(partial > 0);
}

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: a renewal restores a freed sorted set in parts") {
  EngineWorld world(3);
  use_small_slices(world);
  for (int i = 0; i < 200; ++i) {
    redis(world, 0, "zadd z " + std::to_string(200 - i) + " m" + std::to_string(i));
  }
  redis(world, 0, "expire z 2");
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "expire z 900");
  world.run(5 * kSecondTicks);
  REQUIRE(redis(world, 2, "zcard z") == "0");
  CHECK(expect_everywhere(world, "zcard z; zrange z 0 1; zrank z m50", "200; m199 m198; 149") ==
        "");
}

TEST_CASE_FIXTURE(KeyLayout,
                  "ap key merges: an import loses only to collected writes of its fields") {
  CHECK(import_follows_collected_delete() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap key merges: a heal announces each change of contents") {
  CHECK(heal_is_announced() == "");
}

}  // namespace capstan::ap::test
