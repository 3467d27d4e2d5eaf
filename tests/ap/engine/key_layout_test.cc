// The guarantees that hold only if a key is stored and replicated as one CRDT.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "ap/key/key_rows.h"
#include "ap/wire/packed.h"
#include "tests/ap/engine/cleanup_scenarios.h"
#include "tests/ap/engine/excluded_key_scenarios.h"
#include "tests/ap/engine/key_recovery_scenarios.h"
#include "tests/ap/engine/key_scenarios.h"
#include "tests/ap/engine/ledger_status.h"

namespace capstan::ap::test {
namespace {

std::string on_key(std::string_view commands) {
  std::string text(commands);
  std::ranges::replace(text, '@', 'k');
  return text;
}

std::size_t stored_key_rows(const EngineWorld& world, std::size_t node) {
  const auto& rows = world.base(node).contents().live[static_cast<std::size_t>(kKeySpace)];
  return rows.size() - rows.count("s");  // the totals
}

// The updates that node 0 pushes to one peer for a command on a set, until its garbage is gone.
std::size_t replicated_bytes(int members, const std::string& command) {
  EngineWorld world(2);
  fill_set(world, 0, "s", members);
  world.run(3 * kSecondTicks);
  std::size_t bytes = 0;
  world.on_send = [&](std::size_t /*from*/, const Message& message) {
    if (std::holds_alternative<Delta>(message.body) ||
        std::holds_alternative<SyncSlice>(message.body)) {
      bytes += pack(message.body).size();
    }
  };
  redis(world, 0, command);
  world.run(10 * kSecondTicks);
  REQUIRE(redis(world, 1, "scard s").starts_with(command.starts_with("set") ? "WRONGTYPE" : "0"));
  return bytes;
}

}  // namespace

TEST_CASE_FIXTURE(KeyLayout, "ap keys: no expiry undoes a removal while a member returns") {
  for (const SlotType& type : kSlotTypes) {
    for (const int delay : {0, 2, 5, 20}) {
      INFO(type.add, " with a delay of ", delay);
      EngineWorld world(3);
      const std::string absent = redis(world, 0, on_key(type.read));
      world.crash(2);
      redis(world, 1, on_key(type.add) + "; expire k 1");
      world.run(5 * kSecondTicks);
      redis(world, 0, on_key(type.add));
      world.run(10);
      world.start(2);
      world.run(delay);
      redis(world, 1, on_key(type.remove));
      CHECK(expect_everywhere(world, on_key(type.read), absent) == "");
    }
  }
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: nothing stays stored if every write had a TTL") {
  for (const SlotType& type : kSlotTypes) {
    for (const int heal_after : {90, 100, 110}) {
      INFO(type.add, " with a heal after ", heal_after);
      EngineWorld world(3);
      world.run(kSecondTicks);
      const std::string write = on_key(type.add) + "; expire k 1";
      redis(world, 0, write);
      world.run(20);
      world.cut({{0, 1}, {2}});
      world.run(2 * kSecondTicks);
      for (const std::size_t node : {0uz, 2uz}) redis(world, node, write);
      world.run(heal_after);
      CHECK(expect_everywhere(world, "exists k", "0") == "");
      world.run(15 * kSecondTicks);
      for (std::size_t node = 0; node < 3; ++node) {
        world.stop(node);
        CHECK(stored_key_rows(world, node) == 0);
      }
    }
  }
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a quorum read sees a write that follows an expiry") {
  constexpr int kKeys = 1500;  // more than one turn can expire
  EngineWorld world(3);
  for (int i = 0; i < kKeys; ++i) {
    redis(world, 0, "sadd " + std::to_string(i) + " old; expire " + std::to_string(i) + " 4");
  }
  world.run(kSecondTicks);
  world.crash(2);
  world.run(5 * kSecondTicks);
  for (int i = 0; i < kKeys; ++i) redis(world, 0, "sadd " + std::to_string(i) + " new");
  world.run(kSecondTicks);
  world.start(2);
  int wrong = 0, answered = 0;
  for (int i = kKeys - 1; i >= 0; i -= 25) {
    const std::string got = redis_at_quorum(world, 2, "smembers " + std::to_string(i));
    if (got == "refused") world.run(5);
    answered += got != "refused";
    wrong += got != "new" && got != "refused";
  }
  CHECK(wrong == 0);
  CHECK(answered > 50);
}

TEST_CASE_FIXTURE(KeyLayout,
                  "ap keys: a command that has no effect does not delete a renewed key") {
  for (const std::string command : {"rename missing s", "copy missing s replace"}) {
    CAPTURE(command);
    EngineWorld world(3);
    miss_renewal(world);
    redis(world, 2, "set other 1; " + command);
    CHECK(expect_everywhere(world, "hgetall s; get other", "user ann; 1") == "");
  }
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a value that an expiry takes from a renewed key is listed") {
  EngineWorld world(3);
  redis(world, 0, "hset s user ann cart tea; expire s 4");
  world.run(20);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "hset s cart coffee");
  for (int second = 0; second < 8; ++second) {
    redis(world, 0, second < 7 ? "expire s 4" : "expire s 900");
    world.run(kSecondTicks);
  }
  CHECK(expect_everywhere(world, "hget s user", "ann") == "");
  const Reply reply = world.get(0, ConflictsRequest{});
  const auto& listed = std::get<ConflictsResult>(reply.body).conflicts;
  CHECK(redis(world, 0, "hget s cart") == "nil");
  REQUIRE(std::ranges::count(listed, "tea", &Conflict::loser_value) == 1);
  CHECK(std::ranges::find(listed, "tea", &Conflict::loser_value)->winner_value == "(expired)");
}

TEST_CASE_FIXTURE(KeyLayout,
                  "ap keys: an expired session stays expired on a node that starts alone") {
  EngineWorld world(3);
  redis(world, 0, "hset s user ann; expire s 4; incrby n 100; expire n 4");
  world.run(kSecondTicks);
  world.crash(2);
  world.run(8 * kSecondTicks);
  world.cut({{0, 1}, {2}});
  world.start(2);
  world.run(3 * kSecondTicks);
  CHECK(redis(world, 2, "hgetall s; get n") == "nil; nil");
  CHECK(redis(world, 2, "hset s seen 1; expire s 3600; incr n; hgetall s") == "1; 1; 1; seen 1");
  CHECK(expect_everywhere(world, "hgetall s; get n", "seen 1; 1") == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a write that has lost one of its fields has not survived") {
  EngineWorld world(3);
  world.cut({{0, 1}, {2}});
  const Dot write = world.get(2, redis_txn("hset h kept 1 lost 2")).write_id;
  world.run(20);
  redis(world, 0, "hset h lost 3");
  world.heal();
  world.run(5 * kSecondTicks);
  CHECK(expect_everywhere(world, "hmget h kept lost", "1 3") == "");
  CHECK(status_in_ledgers(world, write) == WriteFate::kLost);
}

TEST_CASE_FIXTURE(KeyLayout,
                  "ap keys: a delete that expires in the merge that it loses is listed") {
  EngineWorld world(3);
  redis(world, 2, "hset h f 1 g 1");
  world.run(20);
  world.cut({{0, 1}, {2}});
  const Dot removal = world.get(2, redis_txn("hdel h f")).write_id;
  redis(world, 2, "pexpire h 900");
  world.run(20);
  redis(world, 0, "hset h f 2");
  world.run(kSecondTicks);
  world.heal();
  world.run(10 * kSecondTicks);
  CHECK(expect_everywhere(world, "hgetall h", "f 2") == "");
  CHECK(status_in_ledgers(world, removal) == WriteFate::kExpired);
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: concurrent pops stay listed after their collection") {
  EngineWorld world(3);
  redis(world, 0, "rpush k a b c");
  world.run(20);
  world.cut({{0, 1}, {2}});
  const Dot pop = world.get(2, redis_txn("lpop k 2")).write_id;
  world.run(20);
  redis(world, 0, "lpop k 2");
  redis(world, 2, "del k");
  world.heal();
  world.run(10 * kSecondTicks);
  CHECK(status_in_ledgers(world, pop) == WriteFate::kMerged);
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: the TTL of a losing string does not keep the key counted") {
  EngineWorld world(3);
  world.cut({{0, 1}, {2}});
  redis(world, 2, "set k a ex 900");
  world.run(10);
  redis(world, 0, "set k b ex 4");
  CHECK(expect_everywhere(world, "get k", "nil") == "");
  for (std::size_t node = 0; node < 3; ++node) CHECK(world.status(node).keys == 0);
}

TEST_CASE_FIXTURE(KeyLayout,
                  "ap keys: a delete, an expiry and a replacement have a constant size") {
  for (const std::string command : {"del s", "expire s 1", "set s v"}) {
    CAPTURE(command);
    const std::size_t small = replicated_bytes(2, command);
    CHECK(small > 0);
    CHECK(small < 400);
    CHECK(replicated_bytes(20'000, command) <= small + 16);  // the sequence numbers are longer
  }
}

TEST_CASE_FIXTURE(KeyLayout,
                  "ap keys: the order of a large sorted set follows a concurrent delete") {
  CHECK(delete_spares_part_of_sorted_set() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a replacement with a TTL is one write, whatever its size") {
  EngineWorld world(1);
  redis(world, 0, "sadd k m");
  for (const std::size_t bytes : {1uz, kSyncSliceBytes + 1}) {
    const std::uint64_t before = own_writes(world, 0);
    REQUIRE(redis(world, 0, "set k " + std::string(bytes, 'v') + " ex 100") == "OK");
    CHECK(own_writes(world, 0) == before + 1);
  }
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a merge and its expiry are replayed together") {
  CHECK(split_command_empties_key() == "");
  CHECK(crash_follows_expiry_in_merge() == "");
  CHECK(renewal_follows_expiry_in_batch() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: an expiry in a merge stays provisional after a restart") {
  CHECK(fast_clock_expires_staged_key() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a key that has followed its lease stays attached") {
  CHECK(keep_alive_follows_extended_key() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: renewed keys do not delay the expiry of another one") {
  CHECK(expiry_follows_renewed_keys() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a sync reads the change index from the table") {
  for (const bool restarts : {false, true})
    CHECK(absent_member_reads_stored_changes(restarts) == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a renewal wins although its node's clock has stepped back") {
  CHECK(renewal_follows_clock_step() == "");
}

// Rule 4 of docs/consistency.md. Release 0.4.0 has the same results.
TEST_CASE_FIXTURE(KeyLayout, "ap keys: an early expiry and a DEL after it spare unseen writes") {
  EngineWorld world(3);
  redis(world, 0, "hset h f 0; expire h 8; set s old px 2000");
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "hset h g 1; set s new");
  redis(world, 2, "pexpire h 500");
  world.run(2 * kSecondTicks);
  REQUIRE(redis(world, 2, "del s") == "0");
  CHECK(expect_everywhere(world, "hgetall h; pttl h; get s", "g 1; -1; new") == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a sync that exceeds its index becomes visible at once") {
  CHECK(reads_follow_large_sync() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a salvage keeps a PERSIST, and the writes of peers") {
  CHECK(salvaged_persist_meets_salvaged_ttl() == "");
  CHECK(salvaged_ttl_meets_later_field() == "");
  CHECK(salvaged_counter_meets_renewal() == "");
  CHECK(salvaged_delete_splits_counter() == "");
  CHECK(salvaged_delete_precedes_salvaged_increment() == "");
  CHECK(removed_members_increments_are_salvaged() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: the ledger lists the increments that a delete has seen") {
  CHECK(delete_cuts_growing_counter() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a restored increment delays no other garbage") {
  CHECK(garbage_follows_restored_increment() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a removed member collects no garbage") {
  CHECK(removed_member_keeps_tombstone() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: a write that a sync drops keeps its status") {
  CHECK(ledger_keeps_dropped_writes() == "");
}

TEST_CASE_FIXTURE(KeyLayout, "ap keys: excluded members report each change once") {
  CHECK(repeated_report_finds_nothing() == "");
}

TEST_CASE("ap keys: a replica that stores rows does not apply the state of a key" *
          doctest::test_suite("rows")) {
  std::vector<Message> pushed;
  {
    const KeyLayout layout;
    EngineWorld world(2);
    world.on_send = [&](std::size_t /*from*/, const Message& message) {
      if (std::holds_alternative<Delta>(message.body)) pushed.push_back(message);
    };
    redis(world, 0, "set k v");
    world.run(10);
  }
  REQUIRE(pushed.size() == 1);
  EngineWorld world(2);
  const Dot write{world.engine(0).fingerprint().actor, {1}};
  REQUIRE(std::get<Delta>(pushed[0].body).origin == write.actor);
  pushed[0].body = unpack(Kind::kDelta, shared_bytes(pack(pushed[0].body))).value();
  world.engine(1).receive(EngineWorld::id(0), std::move(pushed[0]));
  world.run(10);
  CHECK(world.engine(1).fingerprint().vector.covers(write) == false);
}

}  // namespace capstan::ap::test
