// A ready node is useful (docs/lifecycle.md), in virtual time.
#include <doctest/doctest.h>

#include <string>

#include "tests/sim/readiness_scenarios.h"

namespace capstan::sim {
namespace {

TEST_CASE("readiness: a returning node waits for the backlog of every AP keyspace") {
  for (const Absence absence : {Absence::kRestart, Absence::kPause, Absence::kPartition}) {
    CAPTURE(absence);
    CHECK(node_returns(Mode::kAp, absence, Missed::kDefaultKeyspace) == "");
    for (const Mode mode : {Mode::kAp, Mode::kCp}) {
      CAPTURE(mode);
      CHECK(node_returns(mode, absence, Missed::kOtherKeyspace) == "");
      CHECK(node_returns(mode, absence, Missed::kNewKeyspace) == "");
    }
  }
  CHECK(majority_restarts() == "");
  CHECK(backlog_grows_during_wait() == "");
  CHECK(links_drop_during_backlog() == "");
}

TEST_CASE("readiness: the wait for a backlog ends under load, and when its source fails") {
  CHECK(node_returns_under_load() == "");
  CHECK(source_of_backlog_fails() == "");
}

TEST_CASE("readiness: a heal leaves a node ready, and a brief stall all of them") {
  CHECK(minorities_heal({{0}, {1}}, 2) == "");
  CHECK(minorities_heal({{0}, {1}, {2}}, 3) == "");
  CHECK(minorities_heal({{0, 1}, {2, 3}}, 4) == "");
  CHECK(node_stalls_briefly() == "");
}

TEST_CASE("readiness: a node is ready if and only if it serves the default level") {
  for (const char* levels : {"local", "session", "bounded:2s", "bounded:1h", "quorum", "all",
                             "read=quorum", "write=quorum", "read=all", "read=quorum,write=all"}) {
    INFO(std::string(levels));
    CHECK(node_is_isolated_at(levels) == "");
  }
}

TEST_CASE("readiness: the default level can come from the keyspace, or from a switch") {
  using enum KeyspaceRequest::Action;
  for (const Mode founded : {Mode::kAp, Mode::kCp}) {
    ReadinessCluster world(founded);
    KeyspaceRequest change = founded == Mode::kCp ? QuietCluster::change(kSwitch, "", Mode::kAp)
                                                  : QuietCluster::change(kConfigure, "", Mode::kCp);
    change.rule.consistency = parse_consistency("quorum").value();
    REQUIRE(world.insist(0, change));
    world.cluster.wait(3 * kSecond);
    CHECK(readiness_follows_requests(world) == "");
  }
}

TEST_CASE("readiness: a keyspace with a stronger level of its own only causes a warning") {
  ReadinessCluster world(Mode::kAp);
  world.create_ap_keyspace("k/", "all");
  world.cluster.node(2).crash(false);
  world.cluster.wait(2 * kSecond);
  CHECK(world.is_ready(0));
  CHECK(world.machine(0).describe().warnings.at(0).contains("default level all of \"k/\""));
}

TEST_CASE("readiness: a new keyspace at the default level leaves every node ready") {
  for (const char* levels : {"quorum", "all"}) {
    ReadinessCluster world(Mode::kAp, 3, at_default_level(levels));
    bool all_ready = true;
    world.every(kMillisecond, [&] {
      all_ready = all_ready && world.is_ready(0) && world.is_ready(1) && world.is_ready(2);
    });
    world.create_ap_keyspace("k/");
    CHECK(all_ready);
  }
}

TEST_CASE("readiness: a rolling upgrade does not wait for a level of the new version") {
  CHECK(upgrade_is_paced_at_quorum() == "");
}

TEST_CASE("readiness: disks are replaced in turn without a loss of the quorum") {
  CHECK(disks_are_replaced_at_quorum(3, 0) == "");
  CHECK(disks_are_replaced_at_quorum(5, 1) == "");
  CHECK(four_of_five_have_no_quorum() == "");
}

TEST_CASE("readiness: a dead member is replaced in either order without a loss of the quorum") {
  for (const DefaultOf source : {DefaultOf::kServe, DefaultOf::kKeyspaceSet, DefaultOf::kSwitch}) {
    CAPTURE(source);
    CHECK(dead_member_is_replaced(source, true) == "");
    CHECK(dead_member_is_replaced(source, false) == "");
  }
}

TEST_CASE("readiness: a returning node waits until renewed keys are restored") {
  for (const int renewing : {0, 2}) {
    CHECK(renewed_key_is_restored_late(renewing) == "");
    CHECK(renewed_key_is_restored_late(renewing, true) == "");
  }
}

TEST_CASE("readiness: quorums overlap after hidden joins, and after a recovery by a quorum") {
  CHECK(joins_are_hidden_from_a_quorum() == "");
  CHECK(lost_disk_has_confirmed() == "");
}

}  // namespace
}  // namespace capstan::sim
