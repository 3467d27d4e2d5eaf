// Consistency levels and the switch of the default keyspace, in virtual time.
#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <vector>

#include "tests/sim/level_scenarios.h"

namespace capstan::sim {
namespace {

constexpr Micros kLevelRoundTrip = 40 * kMillisecond;

Options distant_members() {
  Options options;
  options.delay_min = options.delay_max = kLevelRoundTrip / 2;
  return options;
}

// The longest of 50 overlapping requests, in round trips.
double round_trips(QuietCluster& world, int node, std::string_view levels,
                   const RequestBody& body) {
  Micros longest = 0;
  int answered = 0;
  for (int i = 0; i < 50; ++i) {
    world.cluster.node(node).submit(
        request_at(levels, body), [&, start = world.cluster.world.now()](const Reply& reply) {
          answered += reply.outcome == Outcome::kOk ? 1 : 0;
          longest = std::max(longest, world.cluster.world.now() - start);
        });
    world.cluster.wait(7 * kMillisecond);
  }
  world.cluster.wait(kSecond);
  REQUIRE(answered == 50);
  return static_cast<double>(longest) / kLevelRoundTrip;
}

TEST_CASE("levels: at quorum or all, an AP read costs one round trip and a write two") {
  QuietCluster world(Mode::kAp, 3, distant_members());
  for (int i = 0; i < 4000; ++i) {  // the other members write too
    world.cluster.world.after(3 * kMillisecond * i, [&, i] {
      world.cluster.node(1 + i % 2).submit(kLevelPut, [](const Reply&) {});
    });
  }
  for (const char* level : {"quorum", "all"}) {
    CHECK(round_trips(world, 0, level, kLevelPut) == doctest::Approx(2).epsilon(0.05));
    CHECK(round_trips(world, 0, level, kLevelGet) == doctest::Approx(1).epsilon(0.05));
  }
  const DeleteRangeRequest erase{{"a", ""}};
  CHECK(round_trips(world, 0, "quorum", erase) == doctest::Approx(2).epsilon(0.05));
  CHECK(round_trips(world, 0, "write=quorum", erase) < 1.1);
  CHECK(round_trips(world, 0, "write=quorum", kLevelPut) < 1.1);
  CHECK(round_trips(world, 0, "quorum", LeaseGrantRequest{.ttl = 60}) < 1.1);
  CHECK(round_trips(world, 0, "bounded:1s", kLevelGet) < 0.1);
  REQUIRE(world.insist(0, kLevelPut));
  CHECK(round_trips(world, 0, "default", SessionRequest{.replicas = 2, .wait = kSecond}) < 1.1);
}

TEST_CASE("levels: a write without an effect costs one round trip on replicas that agree") {
  QuietCluster world(Mode::kAp, 3, distant_members());
  REQUIRE(ask_at(world, 1, "all", kLevelPut).outcome == Outcome::kOk);
  for (const char* level : {"quorum", "all"}) {
    for (const TxnRequest& body :
         {redis_command({"del", "b"}), redis_command({"sadd", "a", "m"})}) {
      CHECK(round_trips(world, 0, level, body) == doctest::Approx(1).epsilon(0.05));
    }
  }
}

TEST_CASE("levels: a write that only adds or overwrites needs no more peers than its write level") {
  QuietCluster world(Mode::kAp);
  world.cluster.faults->cut({{0}, {1, 2}});
  world.cluster.wait(3 * kSecond);
  for (const RequestBody& body : std::vector<RequestBody>{
           kLevelPut, redis_command({"set", "a", "get", "px", "9000"}),
           redis_command({"incr", "n"}), redis_command({"hset", "h", "f", "v"}),
           redis_command({"rpush", "l", "v"})}) {
    CHECK(ask_at(world, 0, "read=quorum", body).outcome == Outcome::kOkLocal);
    CHECK(ask_at(world, 1, "read=all,write=quorum", body).outcome == Outcome::kOk);
  }
  for (const TxnRequest& body :
       {redis_command({"set", "a", "v", "GET"}), redis_command({"del", "a"}),
        redis_command({"pexpire", "a", "9000"}), redis_command({"pfmerge", "x", "y"})}) {
    CHECK(ask_at(world, 0, "read=quorum", body).reason == Reason::kNoQuorum);
    CHECK(ask_at(world, 1, "read=all,write=quorum", body).reason == Reason::kNoQuorum);
  }
}

TEST_CASE("levels: a write at quorum follows the earlier writes that its node lacks") {
  CHECK(write_meets_lagging_replica() == "");
}

TEST_CASE("levels: a retry does not fail after its first attempt has run") {
  CHECK(retry_waits_beside_first_attempt() == "");
}

TEST_CASE("levels: a linearizable read costs no more round trips than a write") {
  QuietCluster world(Mode::kCp, 3, distant_members());
  for (int node = 0; node < 3; ++node) {
    const double read = round_trips(world, node, "linearizable", kLevelGet);
    CHECK(read == doctest::Approx(node == world.leader() ? 1 : 2).epsilon(0.05));
    CHECK(read <= round_trips(world, node, "default", kLevelPut));
    for (const char* level : {"bounded:2s", "session", "local"}) {
      CHECK(round_trips(world, node, level, kLevelGet) < 0.1);
    }
  }
}

TEST_CASE("levels: each side of a partition serves what it can, and refuses the rest at once") {
  for (const Mode mode : {Mode::kAp, Mode::kCp}) {
    QuietCluster world(mode);
    world.cluster.wait(5 * kSecond);
    world.cluster.faults->cut({{0}, {1, 2}});
    if (mode == Mode::kAp)
      CHECK(ask_at(world, 0, "write=quorum", kLevelPut).outcome == Outcome::kUnknown);
    world.cluster.wait(3 * kSecond);
    const Micros start = world.cluster.world.now();
    for (const char* level : {"local", "session", "bounded:10s"}) {
      CHECK(ask_at(world, 0, level, kLevelGet).outcome == Outcome::kOk);
    }
    CHECK(ask_at(world, 0, "bounded:2s", kLevelGet).reason == Reason::kStale);
    CHECK(ask_at(world, 0, "quorum", kLevelGet).reason == Reason::kNoQuorum);
    CHECK(ask_at(world, 0, "quorum", kLevelPut).outcome == Outcome::kFailed);
    CHECK(ask_at(world, 1, "quorum", kLevelPut).outcome == Outcome::kOk);
    CHECK(quorum_read_at(world, 2) == "found");
    CHECK(ask_at(world, 1, "all", kLevelPut).outcome == Outcome::kFailed);
    CHECK(ask_at(world, 1, "linearizable", kLevelGet).reason ==
          (mode == Mode::kAp ? Reason::kNotInAp : Reason::kNone));
    CHECK(world.cluster.world.now() - start < 100 * kMillisecond);
  }
}

TEST_CASE("levels: the retry of an unknown write waits for its quorum and applies once") {
  QuietCluster world(Mode::kAp);
  Request request = request_at("write=quorum", redis_command({"incr", "a"}));
  request.request_id = "once";
  const int cut = world.cluster.faults->cut({{0}, {1, 2}});
  CHECK(reply_to(world, 0, request).outcome == Outcome::kUnknown);
  CHECK(reply_to(world, 0, request).outcome == Outcome::kUnknown);
  world.cluster.faults->lift(cut);
  world.cluster.wait(2 * kSecond);
  CHECK(reply_to(world, 0, request).outcome == Outcome::kOk);
  CHECK(std::get<RangeResult>(ask_at(world, 1, "quorum", kLevelGet).body).kvs.at(0).value == "1");
}

TEST_CASE("levels: a removed member does not serve a keyspace that it never received") {
  CHECK(removed_member_opens_keyspace(Mode::kCp) == "");
  CHECK(removed_member_opens_keyspace(Mode::kAp) == "");
}

TEST_CASE("levels: quorums overlap after a rebuild, removals and an exclusion") {
  CHECK(holder_is_rebuilt(false) == "");
  CHECK(holder_is_rebuilt(true) == "");
  CHECK(holder_loses_store() == "");
  CHECK(holders_are_removed() == "");
  CHECK(excluded_member_writes() == "");
}

TEST_CASE("levels: no request at quorum fails during a switch on a healthy cluster") {
  CHECK(quorum_requests_cross_switches() == "");
  CHECK(reading_write_meets_fence() == "");
}

TEST_CASE("levels: a quorum that needs a rebuilt peer fails at once, until the peer recovers") {
  CHECK(quorum_needs_rebuilt_peer() == "");
}

TEST_CASE("levels: a follower paces its reads after the leader has stepped down") {
  CHECK(leader_refuses_reads() == "");
}

TEST_CASE("levels: the default of a keyspace does not weaken its neighbours") {
  using enum ConsistencyLevel;
  QuietCluster world(Mode::kCp);
  KeyspaceRequest create = QuietCluster::change(KeyspaceRequest::Action::kCreate, "a", Mode::kCp);
  create.rule.consistency = {kLocal};
  REQUIRE(world.insist(0, create));
  world.cluster.wait(2 * kSecond);
  world.cluster.node(0).crash(true);
  world.cluster.node(0).start();
  REQUIRE(world.becomes_ready(0));
  CHECK(ask_at(world, 0, "default", RangeRequest{.range = {"a", "b"}}).level == kLocal);
  CHECK(ask_at(world, 0, "default", RangeRequest{.range = {"a", "c"}}).level == kLinearizable);
  CHECK(ask_at(world, 0, "linearizable", kLevelGet).level == kLinearizable);
}

TEST_CASE("default keyspace: keys, TTLs, leases, users and readiness follow each switch") {
  using enum KeyspaceRequest::Action;
  for (const Mode founded : {Mode::kCp, Mode::kAp}) {
    const Mode other = founded == Mode::kCp ? Mode::kAp : Mode::kCp;
    QuietCluster world(founded);
    REQUIRE(world.insist(0, QuietCluster::change(kCreate, "k/", other)));
    REQUIRE(world.reaches_mode(0, "k/", other));
    for (const char* key : {"a", "k/a"}) {
      REQUIRE(world.insist(0, redis_command({"set", key, "v", "px", "900000"})));
    }
    std::size_t users = 0;
    for (const Mode mode : {other, founded, other}) {
      INFO(to_text(founded), " to ", to_text(mode), ", switch ", users);
      switch_default(world, mode);
      world.cluster.wait(kSecond);
      for (const char* key : {"a", "k/a"}) {
        const Reply reply = ask_at(world, 1, "all", redis_command({"pttl", key}));
        const auto& ttl = std::get<DataResult>(std::get<TxnResult>(reply.body).responses[0].result);
        CHECK(std::get<std::int64_t>(ttl.value) > 800'000);
      }
      REQUIRE(world.insist(0, AuthRequest{AuthRequest::Action::kAddUser, std::to_string(++users)}));
      const Reply listed = ask_at(world, 0, "default", AuthRequest{AuthRequest::Action::kUsers});
      CHECK(std::get<AuthResult>(listed.body).names.size() == users);
      REQUIRE(world.insist(0, LeaseGrantRequest{.ttl = 2, .id = 7}));
      REQUIRE(world.insist(0, PutRequest{.key = "leased", .value = "v", .lease = 7}));
      world.cluster.wait(8 * kSecond);
      CHECK(!world.has_key(1, "leased"));
      CHECK(world.cluster.node(1).machine()->describe().keys == 2);

      world.replace_disk(2);
      REQUIRE(world.becomes_ready(2));
      const int cut = world.cluster.faults->cut({{2}, {0, 1}});
      world.cluster.wait(3 * kSecond);
      CHECK(world.cluster.node(2).machine()->ready() == (mode == Mode::kAp));
      CHECK((ask_at(world, 2, "default", kLevelGet).outcome == Outcome::kOk) ==
            (mode == Mode::kAp));
      world.cluster.faults->lift(cut);
      world.cluster.wait(3 * kSecond);
    }
  }
}

TEST_CASE("default keyspace: the writes of an excluded founder return as orphans") {
  using enum KeyspaceRequest::Action;
  QuietCluster world(Mode::kAp);
  REQUIRE(world.insist(0, QuietCluster::change(kConfigure, "", Mode::kCp)));  // starts the log
  REQUIRE(world.insist(0, redis_command({"incr", "a"})));
  world.cluster.wait(kSecond);
  const int cut = world.cluster.faults->cut({{2}, {0, 1}});
  REQUIRE(world.insist(2, redis_command({"incr", "a"})));
  KeyspaceRequest to_cp = QuietCluster::change(kSwitch, "", Mode::kCp);
  to_cp.rule.without = {world.cluster.node(2).id()};
  REQUIRE(world.insist(0, to_cp));
  world.cluster.wait(5 * kSecond);
  world.cluster.faults->lift(cut);
  world.cluster.wait(8 * kSecond);
  REQUIRE(world.insist(0, QuietCluster::change(kMergeOrphans, "", Mode::kCp)));
  CHECK(std::get<RangeResult>(ask_at(world, 2, "default", kLevelGet).body).kvs.at(0).value == "2");
}

TEST_CASE("default keyspace: an orphan is not also a misrouted write") {
  CHECK(founding_store_has_orphan() == "");
  CHECK(orphans_meet_misrouted_increments() == "");
}

TEST_CASE("levels: a new stream ends a switch to AP mode") {
  CHECK(stream_appears_during_switch() == "");
}

TEST_CASE("default keyspace: the write of an empty node that missed the switch is reported") {
  QuietCluster world(Mode::kAp);
  switch_default(world, Mode::kCp);
  const int cut = world.cluster.faults->cut({{2}, {0, 1}});
  world.replace_disk(2);
  REQUIRE(world.insist(2, kLevelPut));
  world.cluster.faults->lift(cut);
  world.cluster.wait(10 * kSecond);
  const Reply reply = ask_at(world, 0, "default", ConflictsRequest{});
  CHECK(std::get<ConflictsResult>(reply.body).conflicts.at(0).key == "a");
}

TEST_CASE("levels: leaving members form no quorum without a staying one") {
  CHECK(two_members_leave_at_once() == "");
}

TEST_CASE("outcomes: a write can wait for its decision through an isolation") {
  CHECK(isolated_write_is_decided(true) == "");
  CHECK(isolated_write_is_decided(false) == "");
}

}  // namespace
}  // namespace capstan::sim
