// An expiry never destroys a renewal that it has not seen (ap/replica/expiry_mark.h).
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "ap/legacy/reclaimer.h"
#include "core/util/random.h"
#include "tests/ap/engine/next_window_scenarios.h"
#include "tests/ap/engine/renewal_scenarios.h"
#include "tests/ap/engine/suspended_string_scenarios.h"
#include "tests/support/asked.h"

namespace capstan::ap::test {
namespace {

// `write` adds to the contents, so that its result does not depend on the order.
struct RenewedType {
  std::string create, write, read;
};

const std::vector<RenewedType>& renewed_types() {
  static const std::vector<RenewedType> types = {
      {"set @ text", "", "get @"},
      {"set @ 5; incr @", "incrby @ 10", "get @"},
      {"incrby @ 5", "incrby @ 10", "get @"},
      {"incrbyfloat @ 1.5", "incrbyfloat @ 0.25", "get @"},
      {"hset @ user ann role admin; hincrby @ n 3", "hset @ seen 1; hincrby @ n 4", "hgetall @"},
      {"sadd @ a b", "sadd @ b c", "smembers @"},
      {"zadd @ 1 a 2 b", "zincrby @ 5 a; zadd @ 9 c", "zrange @ 0 -1 withscores"},
      {"rpush @ a b", "rpush @ c", "lrange @ 0 -1"},
      {R"(json.set @ $ {"a":1})", "", "json.get @"},
      {"pfadd @ a b", "pfadd @ c", "pfcount @"},
      {"rw.add @ a b", "rw.add @ c", "rw.members @"},
      {"flag.enable @", "", "flag.get @"},
      {"max.set @ 7", "max.set @ 9", "max.get @"},
  };
  return types;
}

std::string on_key(std::string commands, const std::string& key) {
  for (std::size_t at; (at = commands.find('@')) != std::string::npos;)
    commands.replace(at, 1, key);
  return commands;
}

std::vector<std::string> sorted_words(const std::string& text) {
  std::vector<std::string> words = split_text(text, ' ');
  std::ranges::sort(words);
  return words;
}

enum class Absence : std::uint8_t { kCutOff, kDown, kRestartedAlone };

// Each combination of type, renewal and write has its own key. A single node is the model.
void check_renewals(Absence absence, int ticks_away, std::size_t renewer, std::size_t absent) {
  struct Case {
    const RenewedType* type;
    std::string key, renewal;
    bool writes;
  };
  std::vector<Case> cases;
  for (const RenewedType& type : renewed_types()) {
    for (const char* renewal : {"expire @ 3600", "persist @", ""}) {
      for (const bool writes : {false, true}) {
        if (writes && type.write.empty()) continue;
        cases.push_back({&type, "k" + std::to_string(cases.size()), renewal, writes});
      }
    }
  }
  EngineWorld world(3), model(1);
  const auto run = [&](std::size_t node, const std::string& commands, const Case& one) {
    redis(model, 0, on_key(commands, one.key));
    redis(world, node, on_key(commands, one.key));
  };
  for (const Case& one : cases) run(absent, one.type->create + "; expire @ 2", one);
  world.run(kSecondTicks);
  world.cut({{renewer, 3 - renewer - absent}, {absent}});
  if (absence != Absence::kCutOff) world.crash(absent);
  for (const Case& one : cases) {
    if (!one.renewal.empty()) run(renewer, one.renewal, one);
  }
  model.run(3 * kSecondTicks);
  world.run(kSecondTicks + ticks_away);
  if (absence == Absence::kDown) world.heal();
  if (absence != Absence::kCutOff) world.start(absent);
  if (absence == Absence::kDown) world.run(3);
  for (const Case& one : cases) {
    if (one.writes) run(absent, one.type->write, one);
  }
  world.run(ticks_away);
  world.heal();
  for (const int ticks : {2 * kSecondTicks, 8 * kSecondTicks}) {
    world.run(ticks);
    for (const Case& one : cases) {
      INFO(one.type->create, "; ", one.renewal, "; writes: ", one.writes, "; ticks: ", ticks);
      const std::string read = on_key(one.type->read, one.key);
      for (std::size_t node = 0; node < 3; ++node) {
        CHECK(sorted_words(redis(world, node, read)) == sorted_words(redis(model, 0, read)));
        CHECK((redis(world, node, "pttl " + one.key).front() == '-') ==
              !one.renewal.starts_with("expire"));
      }
    }
  }
  CHECK(world.run_until_equal(kSecondTicks) >= 0);
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(world.status(node).conflicts == 0);
    CHECK(world.status(node).tombstones == 0);
  }
}

// Sliding TTLs under random faults. Every addition is distinct: a bit of a counter, a member of a
// set or a field of a hash. At the end, an isolated node persists each key and the TTLs run out.
class RenewalSchedule {
 public:
  explicit RenewalSchedule(std::uint64_t seed) : rng_{seed} {}

  void step() {
    const std::size_t node = rng_.below(3), key = rng_.below(kKeys);
    const std::uint64_t kind = rng_.below(24);
    if (kind < 7) {
      add(node, key);
    } else if (kind < 17) {
      if (kind < 11) add(node, key);
      timed_[key] |= read(node, key);
      redis(world_, node, "pexpire " + name(key) + " 2500");
    } else if (kind < 19) {
      world_.cut({{node}, {(node + 1) % 3, (node + 2) % 3}});
    } else if (kind == 19) {
      world_.cut({{node, (node + 1) % 3}, {node, (node + 2) % 3}});
    } else if (kind < 23) {
      world_.heal();
    } else {
      world_.crash(node);
      world_.run(static_cast<int>(rng_.below(300)));
      world_.start(node);
    }
    world_.run(static_cast<int>(rng_.below(rng_.chance(0.5) ? 5 : 40)));
  }

  void check() {
    const std::size_t holder = rng_.below(3);
    world_.cut({{holder}, {(holder + 1) % 3, (holder + 2) % 3}});
    std::array<std::uint64_t, kKeys> renewed{};
    for (std::size_t key = 0; key < kKeys; ++key) {
      const std::uint64_t held = read(holder, key);
      if (redis(world_, holder, "persist " + name(key)) == "1") renewed[key] = held;
    }
    world_.run(6 * kSecondTicks);
    std::array<std::uint64_t, kKeys> alive{};
    for (std::size_t key = 0; key < kKeys; ++key) {
      for (std::size_t node = 0; node < 3; ++node) alive[key] |= read(node, key);
    }
    world_.heal();
    world_.run(12 * kSecondTicks);
    REQUIRE(world_.run_until_equal(kSecondTicks) >= 0);
    for (std::size_t key = 0; key < kKeys; ++key) {
      CAPTURE(key);
      const std::uint64_t present = read(0, key);
      CHECK((present & renewed[key]) == renewed[key]);
      CHECK((present >> added_[key]) == 0);
      // A renewal keeps all increments of a node, or none.
      if (key % 3 != 0) CHECK((present & timed_[key] & ~alive[key]) == 0);
    }
    for (std::size_t node = 0; node < 3; ++node) CHECK(world_.status(node).tombstones == 0);
  }

 private:
  static constexpr std::size_t kKeys = 6;

  static std::string name(std::size_t key) { return "k" + std::to_string(key); }

  std::uint64_t read(std::size_t node, std::size_t key) {
    const std::string command = std::array{"get ", "smembers ", "hvals "}[key % 3];
    std::uint64_t bits = 0;
    for (const std::string& word : split_text(redis(world_, node, command + name(key)), ' ')) {
      if (word != "nil") bits |= std::stoull(word);
    }
    return bits;
  }

  void add(std::size_t node, std::size_t key) {
    const std::string bit = " " + std::to_string(std::uint64_t{1} << added_[key]++);
    const std::string command = std::array{"incrby ", "sadd ", "hset "}[key % 3];
    redis(world_, node, command + name(key) + bit + (key % 3 == 2 ? bit : ""));
  }

  EngineWorld world_{3};
  Rng rng_;
  std::array<int, kKeys> added_{};
  std::array<std::uint64_t, kKeys> timed_{};
};

}  // namespace

TEST_CASE("ap renewal: every type keeps its contents, and an unrenewed key starts empty") {
  for (const Absence absence : {Absence::kCutOff, Absence::kDown, Absence::kRestartedAlone}) {
    // Short absences end before the background expiry begins.
    for (const int ticks_away : {10, 4 * kSecondTicks}) {
      for (const auto& [renewer, absent] : {std::pair(0UZ, 2UZ), std::pair(2UZ, 0UZ)}) {
        INFO("absence ", static_cast<int>(absence), ", ", ticks_away, " ticks, node ", absent);
        check_renewals(absence, ticks_away, renewer, absent);
      }
    }
  }
}

TEST_CASE("renewal: a collection that is filled again after its deadline stays visible") {
  for (const int members : {10, 300, 600, 2500})
    CHECK(expired_collection_is_refilled(members) == "");
}

TEST_CASE("ap renewal: the TTL of the next window keeps only what its node holds") {
  using enum NextWindowRun::FirstToMerge;
  std::vector<RenewedType> types = renewed_types();
  std::erase_if(types, [](const RenewedType& type) { return type.write.empty(); });
  types.push_back({"set @ 5", "incrby @ 10", "get @"});
  types.push_back({"set @ text", "sadd @ a", "type @; smembers @"});
  types.push_back({"sadd @ a", "hset @ f v", "type @; hgetall @"});
  RenewedType& large = types.emplace_back("sadd @", "sadd @", "scard @");
  for (int member = 0; member < 1500; ++member) {
    large.create += " " + std::to_string(member);
    large.write += " " + std::to_string(member + 1000);
  }
  for (const RenewedType& type : types) {
    for (const std::size_t creator : {0UZ, 2UZ}) {
      for (const auto first : {kRenewingNode, kExpiringNode, kBoth}) {
        for (const std::string ttl : {"expire s 3600", "expire s 60; persist s"}) {
          INFO(type.create.substr(0, 50), " on ", creator, "; ", ttl, "; ", first);
          const NextWindowRun run{on_key(type.create, "s"),
                                  on_key(type.write, "s"),
                                  on_key(type.read, "s"),
                                  creator,
                                  first,
                                  ttl};
          // A field stores one total for the increments of a node (docs/consistency.md).
          const bool shares_total =
              creator == 2 && type.write.contains("hincrby") && !KeyLayout::is_selected();
          CHECK(run.problem() == (shares_total ? "a node reads n 7 seen 1" : ""));
        }
      }
    }
  }
  CHECK(survivor_is_renewed_in_next_window() == "");
}

TEST_CASE("ap renewal: the later of two TTLs applies to the old and the new window") {
  for (const RenewedType& type : renewed_types()) {
    if (type.write.empty()) continue;
    for (const auto& [renewal, next] : {std::pair("8", "30"), std::pair("30", "8")}) {
      INFO(type.create, "; ", renewal);
      EngineWorld world(3), model(1);
      const std::string read = on_key(type.read, "s"), absent = redis(model, 0, read);
      redis(model, 0, on_key(type.create + "; " + type.write, "s"));
      redis(world, 0, on_key(type.create, "s") + "; expire s 1");
      world.run(50);
      world.cut({{0, 1}, {2}});
      redis(world, 0, std::string("expire s ") + renewal);
      world.run(kSecondTicks);
      redis(world, 2, on_key(type.write, "s") + "; expire s " + next);
      world.heal();
      world.run(25 * kSecondTicks);
      CHECK(sorted_words(redis(world, 2, read)) == sorted_words(redis(model, 0, read)));
      CHECK(expect_everywhere(world, read, absent) == "");
    }
  }
}

TEST_CASE("ap renewal: directed scenarios") {
  CHECK(write_follows_missed_renewal() == "");
  CHECK(restarted_node_grants_live_lease() == "");
  CHECK(expired_lease_is_granted_again() == "");
  CHECK(delete_follows_missed_renewal() == "");
  CHECK(refusal_follows_missed_renewal() == "");
  CHECK(read_precedes_restored_contents() == "");
  CHECK(renewing_node_stops_during_heal() == "");
  CHECK(cache_runs_while_member_is_away() == "");
  CHECK(expire_backlog(false) == "");
  CHECK(expire_backlog(true) == "");
  CHECK(expire_backlog(false, 300, 30) == "");
  CHECK(expiry_precedes_earlier_incarnation() == "");
  CHECK(missed_renewal_expires_too() == "");
  CHECK(expired_window_meets_later_one() == "");
  CHECK(salvaged_time_replaces_expired_one() == "");
  CHECK(empty_node_is_filled_beside_stable_mark() == "");
  CHECK(corrupted_node_has_missed_persist() == "");
  CHECK(old_copy_has_missed_persist() == "");
  CHECK(persist_meets_new_value() == "");
  CHECK(write_overtakes_expiry_in_sync() == "");
  CHECK(next_window_overtakes_expiry_in_sync() == "");
  CHECK(expiry_meets_passed_renewal() == "");
  CHECK(old_copy_expires_in_lower_incarnation() == "");
  CHECK(old_copy_renews_in_lower_incarnation() == "");
  CHECK(old_copy_writes_in_lower_incarnation() == "");
  CHECK(old_copy_meets_large_delete() == "");
  CHECK(old_copy_meets_seal() == "");
  CHECK(removal_of_ttl_meets_expired_field() == "");
  CHECK(write_follows_awaited_renewal() == "");
  CHECK(two_new_windows_meet() == "");
  CHECK(salvaged_counter_is_evicted_in_sync() == "");
  CHECK(misrouted_ttl_is_evicted_in_sync() == "");
  CHECK(late_element_is_renewed() == "");
  CHECK(suspended_ttl_is_salvaged() == "");
  CHECK(expired_renewal_meets_later_window() == "");
  CHECK(renewing_node_is_removed() == "");
  CHECK(renewing_disk_leaves(true) == "");
  CHECK(renewing_disk_leaves(false) == "");
  CHECK(renewing_node_stops_gracefully() == "");
}

TEST_CASE("ap renewal: a PERSIST counts as no TTL, and ends with its key") {
  constexpr int kKeys = 3000;
  EngineWorld world(2);
  redis(world, 0, "set timed v ex 3600");
  for (int i = 0; i < kKeys; ++i) {
    redis(world, 0, on_key("sadd @ m; expire @ 9; persist @", "k" + std::to_string(i)));
  }
  world.run(3 * kSecondTicks);
  world.crash(1);
  world.start(1);
  world.run(kSecondTicks);
  for (std::size_t node = 0; node < 2; ++node) CHECK(world.status(node).expiring_keys == 1);
  world.cut({{0}, {1}});
  redis(world, 1, "persist timed");
  redis(world, 0, "del timed");
  for (int i = 0; i < kKeys; ++i) redis(world, 0, "srem k" + std::to_string(i) + " m");
  world.heal();
  world.run(5 * kSecondTicks);
  for (std::size_t node = 0; node < 2; ++node) CHECK(!world.engine(node).expires());
}

TEST_CASE("ap renewal: random schedules keep what was renewed and revive nothing else") {
  for (std::uint64_t seed = 1; seed <= capstan::test::share_of(200); ++seed) {
    CAPTURE(seed);
    RenewalSchedule schedule(seed);
    for (int step = 0; step < 100; ++step) schedule.step();
    schedule.check();
  }
}

// A command replaces a key if its result on a single node does not depend on the old contents.
TEST_CASE("ap renewal: a command that replaces an expired key defeats the renewal") {
  const std::string set = "sadd s old", document = R"(json.set s $ {"old":1})";
  const std::vector<RenewedType> cases = {
      {set, "set s text", "get s; scard s"},
      {set, "sunionstore s t", "smembers s"},
      {set, "sunionstore s none", "smembers s"},
      {set, "rename t s", "smembers s"},
      {set, "copy t s replace", "smembers s"},
      {set, "copy none s replace", "smembers s"},
      {set, "rename none s", "smembers s"},
      {set, "pexpire s 0", "smembers s"},
      {"set s old", "getdel s", "get s"},
      {document, R"(json.set s $ {"new":1})", "json.get s"},
      {document, "json.del s", "json.get s"},
  };
  for (const RenewedType& one : cases) {
    CAPTURE(one.write);
    EngineWorld world(3), model(1);
    for (EngineWorld* each : {&world, &model}) redis(*each, 0, "sadd t m; " + one.create);
    redis(world, 0, "expire s 1");
    world.run(50);
    world.cut({{0, 1}, {2}});
    redis(world, 0, "expire s 3600");
    world.run(4 * kSecondTicks);
    redis(world, 2, one.write);
    redis(model, 0, one.write);
    CHECK(expect_everywhere(world, one.read, redis(model, 0, one.read)) == "");
  }
}

TEST_CASE("ap renewal: a renewed string that APPEND replaces is in the conflict log") {
  EngineWorld world(3);
  redis(world, 0, "set k old ex 1");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "expire k 3600");
  world.run(3 * kSecondTicks);
  redis(world, 2, "append k new");
  CHECK(expect_everywhere(world, "get k", "new") == "");
  std::string logged;
  for (std::size_t node = 0; node < 3; ++node) {
    const Reply reply = world.get(node, ConflictsRequest{});
    for (const Conflict& one : std::get<ConflictsResult>(reply.body).conflicts) {
      logged = one.loser_value;
    }
  }
  CHECK(logged == "old");
}

TEST_CASE("ap renewal: an edit under an unverified clock keeps the old string only if it lives" *
          doctest::test_suite("rows")) {
  using enum SuspendedStringRun::Truth;
  const std::vector<std::string> edits{"append s 7", "setrange s 1 45", "setrange s 0 9"};
  std::vector<std::string> sequences = edits;
  for (const std::string& first : edits) {
    for (const std::string& second : edits) sequences.push_back(first + "; " + second);
  }
  for (const std::string& writes : sequences) {
    INFO(writes);
    CHECK(SuspendedStringRun{kRenewed, "set s 1234", writes}.problem() == "");
  }
  sequences.insert(
      sequences.end(),
      {"incr s; append s 7", "append s 7; incr s", "append s 7; incr s; append s 1",
       "append s 7; set s 5 keepttl; append s 1", "setrange s -1 9; append s 7",
       "append s 7; set s 5 keepttl", "incr s; set s 5 keepttl", "incr s", "incr s; set s 5"});
  for (const std::string& writes : sequences) {
    for (const std::string create : {"set s 1234", "set s 1200; incrby s 34", "incrby s 1234"}) {
      for (const auto truth : {kExpired, kWrongClock}) {
        const bool restarts_again = create == "set s 1200; incrby s 34";
        INFO(create, "; ", writes, "; ", truth);
        CHECK(SuspendedStringRun{truth, create, writes, restarts_again}.problem() == "");
        if (create != "set s 1234") continue;
        INFO("with a corrupted backend");
        CHECK(SuspendedStringRun{truth, create, writes, true, true}.problem() == "");
      }
    }
  }
}

TEST_CASE("ap renewal: a put with ignore_lease keeps a suspended TTL, and a plain put removes it" *
          doctest::test_suite("rows")) {
  using enum SuspendedStringRun::Truth;
  for (const std::string writes : {"incr s", "append s 7"}) {
    for (const auto truth : {kExpired, kWrongClock}) {
      for (const bool ignore_lease : {false, true}) {
        for (const bool restarts_again : {false, true}) {
          INFO(writes, "; ", truth, "; ", ignore_lease, "; ", restarts_again);
          SuspendedStringRun run{truth, "set s 1234", writes, restarts_again};
          run.put = PutRequest{.key = "s", .value = "5", .ignore_lease = ignore_lease};
          CHECK(run.problem() == "");
        }
      }
    }
  }
}

TEST_CASE("ap renewal: a replica that lacks renewed contents reports no peer as synced" *
          doctest::test_suite("rows")) {
  EngineWorld world(3);
  miss_renewal(world);
  for (const bool exhausted : {true, false}) {
    world.exhaust_wal(0, exhausted);
    world.exhaust_wal(1, exhausted);
    world.heal();
    world.run(2 * kSecondTicks);
    for (const auto& peer : world.engine(2).peer_progress()) CHECK(peer.synced == !exhausted);
  }
}

TEST_CASE("ap renewal: an etcd delete of an expired key defeats the renewal") {
  EngineWorld world(3);
  redis(world, 0, "set k v ex 1; set p/a v ex 1");
  world.run(50);
  world.cut({{0, 1}, {2}});
  redis(world, 0, "persist k; persist p/a");
  world.run(3 * kSecondTicks);
  world.erase(2, "k");
  world.erase(2, "p/", "p0");
  CHECK(expect_everywhere(world, "get k; get p/a", "nil; nil") == "");
}

TEST_CASE("ap renewal: the renewal holds although its node is down when the other returns") {
  EngineWorld world(3);
  miss_renewal(world);
  world.crash(0);
  world.heal();
  world.run(kSecondTicks / 2);
  CHECK(redis_at_quorum(world, 2, "hgetall s") == "user ann");
}

TEST_CASE("ap renewal: writes before the contents are back keep the renewal") {
  for (const char* write : {"hset s seen 1", "hset s seen 1; expire s 7200"}) {
    CAPTURE(write);
    EngineWorld world(3);
    miss_renewal(world);
    for (const bool exhausted : {true, false}) {
      world.exhaust_wal(0, exhausted);
      world.exhaust_wal(1, exhausted);
      world.heal();
      world.run(kSecondTicks);
      if (exhausted) redis(world, 2, write);
    }
    CHECK(expect_everywhere(world, "hgetall s", "seen 1 user ann") == "");
    CHECK(std::stoll(redis(world, 0, "pttl s")) > 3'000'000);
  }
}

TEST_CASE("ap renewal: a crash at any point of the heal keeps the contents") {
  for (int ticks = 0; ticks < 40; ++ticks) {
    CAPTURE(ticks);
    EngineWorld world(3);
    miss_renewal(world);
    world.heal();
    world.run(ticks);
    for (const std::size_t node : {0UZ, 1UZ, 2UZ}) world.crash(node);
    for (const std::size_t node : {0UZ, 1UZ, 2UZ}) world.start(node);
    CHECK(expect_everywhere(world, "hgetall s", "user ann") == "");
  }
}

TEST_CASE("ap renewal: a large key and large values come back whole") {
  constexpr int kMembers = 5 * legacy::Reclaimer::kRowsPerIteration;
  const std::string value(1'000'000, 'v');
  EngineWorld world(3);
  fill_set(world, 0, "set", kMembers);
  for (const char* field : {"a", "b", "c"}) world.run_data(0, {"hset", "hash", field, value});
  redis(world, 0, "expire set 2; expire hash 2");
  world.run(kSecondTicks);
  world.cut({{0, 1}, {2}});
  redis(world, 1, "expire set 3600; persist hash");
  world.run(5 * kSecondTicks);
  CHECK(stored_cell_bytes(world, 2) < value.size());
  CHECK(redis(world, 2, "sadd set new; scard set") == "1; 1");
  CHECK(expect_everywhere(world, "scard set; hstrlen hash a; hstrlen hash c",
                          std::to_string(kMembers + 1) + "; 1000000; 1000000") == "");
}

TEST_CASE("ap renewal: a lease that is kept alive keeps its keys, and watchers see no deletion") {
  EngineWorld world(3);
  world.get(0, LeaseGrantRequest{.ttl = 2, .id = 7});
  world.get(0, LeaseGrantRequest{.ttl = 2, .id = 8});
  world.get(0, PutRequest{.key = "kept", .value = "v", .lease = 7});
  world.get(0, PutRequest{.key = "dropped", .value = "v", .lease = 8});
  world.run(20);
  const auto created = [&] {
    const Reply reply = world.get(1, RangeRequest{.range = {"kept", ""}});
    return std::get<RangeResult>(reply.body).kvs.at(0).create_revision;
  };
  const Revision before = created();
  world.cut({{0, 1}, {2}});
  for (int second = 0; second < 20; ++second) {
    if (second == 6) {
      CHECK(world.get(2, PutRequest{.key = "kept", .value = "", .lease = 7}).reason ==
            Reason::kLeaseNotFound);
      world.heal();
    }
    const Reply renewed = world.get(second < 10 ? 1 : 2, LeaseKeepAliveRequest{7});
    REQUIRE(std::get<LeaseKeepAliveResult>(renewed.body).ttl == 2);
    world.run(kSecondTicks);
  }
  CHECK(created() == before);
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(redis(world, node, "get kept; get dropped") == "v; nil");
  }
  CHECK(expect_everywhere(world, "get kept", "nil") == "");
}

TEST_CASE("ap renewal: a lease that is kept alive outlasts a second grant of its ID") {
  // The second grant comes before or after the background expiry, and ends or not before the heal.
  for (const auto& [grant_at, heal_at] : {std::pair(2, 3), {2, 9}, {6, 7}, {6, 12}}) {
    INFO("grant at ", grant_at, ", heal at ", heal_at);
    EngineWorld world(3);
    world.get(0, LeaseGrantRequest{.ttl = 2, .id = 7});
    world.get(0, PutRequest{.key = "k", .value = "v", .lease = 7});
    world.run(5);
    world.cut({{0, 1}, {2}});
    for (int second = 0; second < heal_at + 8; ++second) {
      if (second == grant_at) {
        REQUIRE(world.get(2, LeaseGrantRequest{.ttl = 2, .id = 7}).outcome != Outcome::kFailed);
      }
      if (second == heal_at) world.heal();
      REQUIRE(std::get<LeaseKeepAliveResult>(world.get(0, LeaseKeepAliveRequest{7}).body).ttl == 2);
      world.run(kSecondTicks);
    }
    for (std::size_t node = 0; node < 3; ++node) CHECK(world.read(node, "k") == "v");
    CHECK(expect_everywhere(world, "get k", "nil") == "");
    CHECK(!world.engine(0).expires());
  }
}

TEST_CASE("ap renewal: a keep-alive also holds a key that was attached concurrently") {
  EngineWorld world(3);
  world.get(0, LeaseGrantRequest{.ttl = 4, .id = 7});
  world.run(20);
  world.cut({{0, 1}, {2}});
  world.get(2, PutRequest{.key = "k", .value = "v", .lease = 7});
  world.run(3 * kSecondTicks);
  world.get(0, LeaseKeepAliveRequest{7});
  world.heal();
  world.run(3 * kSecondTicks);
  for (std::size_t node = 0; node < 3; ++node) CHECK(world.read(node, "k") == "v");
  CHECK(expect_everywhere(world, "get k", "nil") == "");
}

TEST_CASE("ap renewal: a salvaged TTL that has passed spares the writes made since") {
  EngineWorld world(3);
  world.cut({{0}, {1, 2}});
  redis(world, 0, "sadd k old; expire k 4");
  world.run(3 * kSecondTicks);
  world.crash(0);
  world.damage(0);
  world.run(2 * kSecondTicks);
  redis(world, 1, "sadd k new");
  world.start(0);
  CHECK(expect_everywhere(world, "smembers k; pttl k", "new; -1") == "");
}

TEST_CASE("ap renewal: a rate limiter starts each window at 1 while a member is away") {
  EngineWorld world(3);
  world.crash(2);
  for (std::size_t window = 0; window < 30; ++window) {
    REQUIRE(redis(world, window % 2, "incr hits; pexpire hits 200") == "1; 1");
    world.run(5);
    REQUIRE(redis(world, 1 - window % 2, "incr hits") == "2");
    world.run(16);
  }
  CHECK(stored_cell_bytes(world, 0) < 500);
}

TEST_CASE("ap renewal: an old copy loses nothing by taking a lower incarnation") {
  const auto commands = [](Rng& rng, const std::string& tag) {
    const std::string write = "hset h " + tag + " 1; incr n; set s " + tag + " keepttl";
    const std::string renew = "expire h 3600; expire n 3600; expire s 3600";
    const std::array<std::string, 8> all{"",
                                         "",
                                         write,
                                         renew,
                                         write + "; " + renew,
                                         "del h n s",
                                         "persist h; persist n; persist s",
                                         "expire h 2; expire n 2; expire s 2"};
    return all.at(rng.below(all.size()));
  };
  Rng rng{1};
  for (int round = 0; round < 100; ++round) {
    const OldCopyRun run{commands(rng, "a"),
                         commands(rng, "b"),
                         commands(rng, "c"),
                         commands(rng, "d"),
                         rng.chance(0.5) ? 2 : 10 * kSecondTicks,
                         rng.chance(0.3)};
    INFO(run.peers_before, " | ", run.copy_before, " | ", run.peers_after, " | ", run.copy_after,
         " | ", run.ticks_until_heal, " ", run.restarts);
    const std::string lower = run.result(true), higher = run.result(false);
    // A renewal on the peers also keeps the copy's writes, as a single node would.
    bool keeps_more = false;
    for (const char* field : {" a 1", " b 1", " c 1", " d 1", " user ann"}) {
      CHECK((lower.contains(field) || !higher.contains(field)));
    }
    for (const char* field : {" b 1", " d 1"}) {
      keeps_more |= lower.contains(field) && !higher.contains(field) && lower.contains(" user ann");
    }
    if (!keeps_more) CHECK(lower == higher);
  }
}

TEST_CASE("ap renewal: a backlog of expired keys shrinks in step with the writes") {
  for (const int writes : {0, 10, 300}) CHECK(backlog_shrinks_beside(writes) == "");
}

TEST_CASE("ap renewal: cluster version 3 writes no marks" * doctest::test_suite("rows")) {
  EngineWorld world(3);
  world.cluster_version = ClusterVersion::k3;
  miss_renewal(world);
  redis(world, 2, "hset s seen 1");
  world.run(2 * kSecondTicks);
  const auto& cells = world.base(2).contents().live[static_cast<std::size_t>(Space::kCell)];
  REQUIRE(!cells.empty());
  for (const auto& [name, cell] : cells) CHECK(!is_marked(cell));
}

}  // namespace capstan::ap::test
