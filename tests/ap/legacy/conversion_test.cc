// The expected results come from two more clusters that get the same history. One keeps its rows,
// and the other stores keys from the start.
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "ap/legacy/expiry_rows.h"
#include "tests/ap/engine/late_write_scenarios.h"
#include "tests/ap/legacy/conversion_scenarios.h"

namespace capstan::ap::test {
namespace {

struct TypedKey {
  std::string key, read;
  std::vector<std::string> writes;  // # is a digit
};

const std::vector<TypedKey>& typed_keys() {
  static const std::vector<TypedKey> keys = {
      {"s", "get s", {"set s v#", "append s #", "set s w# keepttl"}},
      {"n", "get n", {"incrby n #", "incrby n -#", "set n #"}},
      {"f", "get f", {"incrbyfloat f 0.#"}},
      {"h", "hgetall h", {"hset h # #", "hdel h #", "hincrby h # #"}},
      {"t", "smembers t", {"sadd t #", "srem t #"}},
      {"z", "zrange z 0 -1 withscores", {"zadd z # #", "zincrby z # #", "zrem z #"}},
      {"l", "lrange l 0 -1", {"rpush l #", "lpush l #", "ltrim l 1 -1"}},
      {"w", "rw.members w", {"rw.add w #", "rw.rem w #"}},
      {"p", "pfcount p", {"pfadd p #"}},
      {"j", "json.get j", {R"(json.set j $ {"n":#})", "json.numincrby j $.n #"}},
  };
  return keys;
}

std::string contents(EngineWorld& world, std::size_t node) {
  std::string all;
  for (const TypedKey& one : typed_keys()) {
    const std::string ttl = redis(world, node, "pttl " + one.key);
    all += one.key + ": " + redis(world, node, one.read) + " ttl " + ttl + "\n";
  }
  return all;
}

std::size_t client_rows(const EngineWorld& world, std::size_t node) {
  const auto& spaces = world.base(node).contents().live;
  return spaces[static_cast<std::size_t>(Space::kCell)].size();
}

class History {
 public:
  History(std::uint64_t seed, bool has_ttls) : rng_(seed), has_ttls_(has_ttls) { keys.upgrade(0); }

  std::string draw_write(const TypedKey& key) {
    std::string command = key.writes[rng_.below(key.writes.size())];
    for (char& letter : command) {
      if (letter == '#') letter = static_cast<char>('1' + rng_.below(3));
    }
    return command;
  }

  void send(std::size_t node, const std::string& command) {
    log += "\n" + std::to_string(node) + ": " + command;
    in_each([&](EngineWorld& world) { redis(world, node, command); });
  }

  void write(bool may_delete) {
    const TypedKey& key = typed_keys()[rng_.below(typed_keys().size())];
    std::string command = draw_write(key);
    const std::string ttl = "pexpire " + key.key + (rng_.below(3) == 0 ? " 3600000" : " 1505");
    const std::uint64_t kind = rng_.below(12);
    if (kind == 0 && may_delete) command = "del " + key.key;
    if (kind == 1 && has_ttls_) command = "persist " + key.key;
    if (kind >= 2 && kind < 4 && has_ttls_) command = ttl;
    if (kind >= 4 && kind < 7 && has_ttls_) command += "; " + ttl;
    send(rng_.below(3), command);
  }

  void fault() {
    const std::size_t node = rng_.below(3);
    const std::uint64_t kind = rng_.below(5);
    log += "\n" + std::to_string(node) + (kind == 0 ? " heal" : kind == 1 ? " restart" : " cut");
    in_each([&](EngineWorld& world) {
      if (kind == 0) world.heal();
      if (kind == 1) world.crash(node), world.start(node);
      if (kind >= 2) world.cut({{node}, {(node + 1) % 3, (node + 2) % 3}});
    });
  }

  void run(int ticks) {
    log += "\nrun " + std::to_string(ticks);
    in_each([&](EngineWorld& world) { world.run(ticks); });
  }

  void play(int steps, bool may_delete) {
    for (int step = 0; step < steps; ++step) {
      write(may_delete);
      if (rng_.below(15) == 0) fault();
      if (rng_.below(4) == 0) run(static_cast<int>(rng_.below(60)));
    }
  }

  // Node 0 fills every key and sets a TTL, which another node renews in a partition. Any node can
  // write before and after the first deadline. Two nodes then meet, and keep their marks for the
  // third.
  void contend() {
    std::set<std::pair<std::size_t, std::string>> shared;
    std::optional<std::size_t> renewer;
    const auto write_some = [&](std::size_t node, std::uint64_t most) {
      for (const TypedKey& key : typed_keys()) {
        for (std::uint64_t left = rng_.below(most + 1); left > 0; --left) {
          send(node, draw_write(key));
          if (!renewer) shared.emplace(node, key.key);
          if (renewer.value_or(node) != node && shared.contains({node, key.key}))
            uncertain.insert(key.key);
        }
      }
    };
    const auto set_ttls = [&](std::size_t node, const std::string& ms) {
      for (const TypedKey& key : typed_keys()) send(node, "pexpire " + key.key + " " + ms);
    };
    for (const std::size_t node : {0U, 1U}) write_some(node, node == 0 ? 8 : 1);
    set_ttls(0, "1505");
    run(20);
    in_each([](EngineWorld& world) { world.cut({{0}, {1}, {2}}); });
    renewer = 1 + rng_.below(2);
    const std::size_t away = rng_.below(2) == 0 ? 3 - *renewer : rng_.below(3);
    set_ttls(*renewer, "3600000");
    for (int window = 0; window < 2; ++window) {
      for (std::size_t node = 0; node < 3; ++node) write_some(node, 4 * rng_.below(2));
      if (window == 1 && rng_.below(2) == 0) set_ttls(0, "505");
      run(2 * kSecondTicks);
    }
    in_each([&](EngineWorld& world) { world.cut({{away}, {(away + 1) % 3, (away + 2) % 3}}); });
    run(2 * kSecondTicks);
  }

  void in_each(const auto& action) {
    action(converting);
    action(rows);
    action(keys);
  }

  RowWorld converting, rows, keys;
  std::string log;
  // The renewal may or may not keep the later increments of a node whose earlier ones it has seen.
  std::set<std::string> uncertain;

 private:
  Rng rng_;
  bool has_ttls_;
};

std::uint64_t histories() {
  const char* count = std::getenv("CAPSTAN_CONVERSION_SEEDS");
  return count == nullptr ? 25 : std::stoull(count);
}

// Rows have two wrong results, which the conversion replaces with those of keys. An unapplied seal
// hides the writes that survive it. A counter has no TTL if a concurrent SET of the key has
// expired. `counter` names a key to which that can happen.
void convert_in_isolation(History& history, std::string_view counter = {}) {
  history.in_each([](EngineWorld& world) { world.cut({{0}, {1}, {2}}); });
  history.run(3);
  history.converting.upgrade(0);
  for (int tick = 0; tick < 3; ++tick) {
    history.run(1);
    for (std::size_t node = 0; node < 3; ++node) {
      CAPTURE(node);
      for (const TypedKey& key : typed_keys()) {
        const std::string pttl = "pttl " + key.key;
        const bool is_sealed = legacy::has_seal(
            legacy::applicable_moments(history.rows.engine(node).table(), key.key));
        const bool may_gain_ttl = key.key == counter && redis(history.rows, node, pttl) == "-1";
        for (const std::string& read : {key.read, pttl}) {
          const std::string is = redis(history.converting, node, read);
          const bool may_change = is_sealed || (may_gain_ttl && read == pttl);
          if (may_change && is == redis(history.keys, node, read)) continue;
          CHECK(is == redis(history.rows, node, read));
        }
      }
    }
  }
}

// The short TTLs pass first, because the three clusters heal at different speeds.
void check_common_results(History& history) {
  history.run(2 * kSecondTicks);
  history.in_each([](EngineWorld& world) { world.heal(); });
  history.run(5 * kSecondTicks);
  for (const TypedKey& key : typed_keys()) {
    const std::string expected = redis(history.rows, 0, key.read);
    if (history.uncertain.contains(key.key) || expected != redis(history.keys, 0, key.read)) {
      continue;
    }
    CAPTURE(key.key);
    CHECK(redis(history.converting, 0, key.read) == expected);
  }
}

void check_converted(EngineWorld& world) {
  world.heal();
  world.run(12 * kSecondTicks);
  REQUIRE(world.run_until_equal(kSecondTicks) >= 0);
  for (std::size_t node = 0; node < 3; ++node) {
    CHECK(contents(world, node) == contents(world, 0));
    CHECK(!world.status(node).divergence_alarm);
  }
  for (std::size_t node = 0; node < 3; ++node) {
    world.stop(node);
    CHECK(client_rows(world, node) == 0);
  }
}

}  // namespace

TEST_CASE("conversion: in both layouts, a TTL applies to the writes after a concurrent DEL") {
  for (const bool converts : {false, true}) {
    RowWorld world;
    if (converts) world.upgrade();
    redis(world, 0, "hset s user alice");
    world.run(kSecondTicks);
    world.cut({{0, 1}, {2}});
    redis(world, 2, "expire s 9000; persist s");
    redis(world, 0, "del s");
    redis(world, 0, "hset s user bob; expire s 3600");
    CHECK(expect_everywhere(world, "hgetall s; pttl s", "user bob; -1") == "");
  }
}

TEST_CASE("conversion: directed histories end as the rules of expiry say") {
  for (const auto scenario :
       {marks_meet_renewal_after_conversion, unreplicated_rows_are_converted, seal_is_converted,
        deferred_delete_is_converted, edit_meets_renewal_after_conversion,
        second_grant_is_converted, replicas_convert_differently, sync_meets_conversion,
        new_disk_meets_publication, older_element_survives_expiry, grant_meets_converted_revocation,
        list_grows_after_conversion, ttl_of_version_1_is_converted, kept_write_amid_expired_ones,
        second_renewal_after_conversion, restored_write_has_later_ttl,
        two_revocations_are_converted, replaced_strings_are_converted}) {
    CHECK(scenario() == "");
  }
}

TEST_CASE("conversion: no read of an isolated replica changes, and the replicas converge") {
  for (std::uint64_t seed = 1; seed <= histories(); ++seed) {
    History history(seed, true);
    history.play(80, true);
    INFO("seed ", seed, history.log);
    convert_in_isolation(history);
    history.play(static_cast<int>(seed % 3 * 15), true);
    check_converted(history.converting);
  }
}

TEST_CASE("conversion: no read changes in a key that has both expired and renewed writes") {
  for (std::uint64_t seed = 1; seed <= 2 * histories(); ++seed) {
    History history(seed, true);
    history.contend();
    INFO("seed ", seed, history.log);
    convert_in_isolation(history, "n");
    check_common_results(history);
    check_converted(history.converting);
  }
}

TEST_CASE("conversion: writes without a TTL have the same result as on rows") {
  for (std::uint64_t seed = 1; seed <= histories(); ++seed) {
    History history(seed, false);
    history.play(80, true);
    history.in_each([](EngineWorld& world) { world.cut({{0}, {1}, {2}}); });
    history.run(3);
    history.converting.upgrade(0);
    history.in_each([](EngineWorld& world) { world.heal(); });
    history.run(5 * kSecondTicks);
    INFO("seed ", seed, history.log);
    REQUIRE(contents(history.converting, 0) == contents(history.rows, 0));
    check_converted(history.converting);
  }
}

TEST_CASE("conversion: a large store converts in steps, through crashes, while clients use it") {
  constexpr int kMembers = 3000, kStrings = 2000;
  for (const int crash_after : {1, 2, 4, 9}) {
    CAPTURE(crash_after);
    RowWorld world;
    for (int i = 0; i < kMembers; i += 100) {
      std::string members = "zadd z";
      for (int n = i; n < i + 100; ++n)
        members += " " + std::to_string(-n) + " " + std::to_string(n);
      redis(world, 0, members);
    }
    for (int i = 0; i < kStrings; ++i) redis(world, 0, "set k" + std::to_string(i) + " v ex 3600");
    world.run(2 * kSecondTicks);
    world.upgrade(crash_after);
    world.get(0, DefragmentRequest{});  // starts a checkpoint
    world.crash(0);
    world.start(0);
    CHECK(world.status(0).keys == kStrings + 1);
    const Reply all = world.get(0, RangeRequest{.range = {"k", "l"}, .count_only = true});
    CHECK(std::get<RangeResult>(all.body).count == kStrings);
    CHECK(redis(world, 0, "append k999 w; get k998") == "2; v");
    CHECK(redis(world, 1, "zadd z -1.5 new; zrank z new") == "1; 2998");
    CHECK(expect_everywhere(world, "zcard z; zrange z -3 -1; get k999", "3001; new 1 0; vw") == "");
    for (std::size_t node = 0; node < 3; ++node) {
      CHECK(world.status(node).keys == kStrings + 1);
      world.stop(node);
      CHECK(client_rows(world, node) == 0);
      for (const Space space : {Space::kTally, Space::kOrder}) {
        const auto& derived = world.base(node).contents().live[static_cast<std::size_t>(space)];
        CHECK(std::ranges::none_of(derived, [](const auto& row) { return is_element(row.first); }));
      }
    }
  }
}

TEST_CASE("conversion: a lease keeps its TTL and its keys, and a missed keep-alive restores it") {
  RowWorld world;
  world.get(0, LeaseGrantRequest{.ttl = 4, .id = 7});
  world.get(0, PutRequest{.key = "k", .value = "v", .lease = 7});
  world.run(50);
  world.cut({{0, 1}, {2}});
  for (int second = 0; second < 8; ++second) {
    if (second == 6) world.upgrade(0);
    const Reply alive = world.get(2, LeaseKeepAliveRequest{7});
    CHECK(std::get<LeaseKeepAliveResult>(alive.body).ttl == 4);
    world.run(kSecondTicks);
  }
  CHECK(world.read(0, "k") == std::nullopt);
  world.heal();
  world.run(2 * kSecondTicks);
  const Reply state = world.get(0, LeaseTimeToLiveRequest{7, true});
  CHECK(std::get<LeaseTimeToLiveResult>(state.body).granted_ttl == 4);
  CHECK(std::get<LeaseTimeToLiveResult>(state.body).keys == std::vector<std::string>{"k"});
  CHECK(world.read(0, "k") == "v");
  world.get(1, LeaseRevokeRequest{7});
  CHECK(expect_everywhere(world, "get k", "nil") == "");
}

TEST_CASE("conversion: a suspended TTL is decided first") {
  for (const bool has_expired : {true, false}) {
    CAPTURE(has_expired);
    RowWorld world;
    redis(world, 0, has_expired ? "set s old ex 2" : "set s old ex 3600");
    world.run(50);
    world.crash(2);
    world.cut({{0, 1}, {2}});
    world.run(4 * kSecondTicks);
    world.set_clock_error(2, has_expired ? 0 : 7200 * kSecond);
    world.start(2);
    redis(world, 2, "append s new");
    world.upgrade();
    CHECK(expect_everywhere(world, "get s", has_expired ? "new" : "oldnew") == "");
  }
}

TEST_CASE("conversion: unreplicated rows return from an old copy, a salvage and an import") {
  for (const WayBack way : {WayBack::kOldCopy, WayBack::kSalvage, WayBack::kImport}) {
    CAPTURE(static_cast<int>(way));
    RowWorld world;
    redis(world, 0, "hset h a 1 b 2; incrby n 5; set gone v; set r v ex 60");
    world.run(3 * kSecondTicks);
    world.cut({{0, 1}, {2}});
    redis(world, 2, "hset h c 3; hdel h a; incrby n 2; set s v ex 3600; sadd t m; expire r 3600");
    const FormerStore former(world, 2);
    world.crash(2);
    world.upgrade();
    redis(world, 0, "del gone; incrby n 10");
    world.heal();
    if (way == WayBack::kImport) world.wipe(2);
    if (way == WayBack::kSalvage) world.damage(2);
    world.start(2);
    world.run(3 * kSecondTicks);
    if (way == WayBack::kImport) {
      for (const ImportRequest& request : former.requests(world, 0)) {
        CHECK(world.get(0, request).outcome != Outcome::kFailed);
      }
    }
    world.run(60 * kSecondTicks);
    CHECK(expect_everywhere(world, "hgetall h; get n; get s; smembers t; get gone; get r",
                            "b 2 c 3; 17; v; m; nil; v") == "");
    CHECK(redis(world, 1, "pttl s") != "-1");
  }
}

}  // namespace capstan::ap::test
