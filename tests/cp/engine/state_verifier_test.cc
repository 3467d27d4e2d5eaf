#include "cp/engine/state_verifier.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <string>

#include "core/util/coding.h"
#include "cp/state/state_machine.h"
#include "tests/cp/engine/rig.h"

using namespace capstan;
using test::CpCluster;
using test::Elected;

namespace {

std::string state(CpCluster& cluster, int n, int of) {
  return cluster.status(n).peers[static_cast<std::size_t>(of - 1)].state;
}

constexpr int kRound = static_cast<int>(kCompareInterval / kTick);

}  // namespace

TEST_CASE_FIXTURE(
    Elected, "engine: members compare their states every ten seconds, also while nothing happens") {
  cluster.put_now(leader, "k", "v");
  CHECK(state(cluster, 1, 2) == "unknown");
  cluster.run(kRound + 10);
  for (int n = 1; n <= 3; ++n) {
    for (int of = 1; of <= 3; ++of) CHECK(state(cluster, n, of) == (n == of ? "" : "equal"));
    CHECK(!cluster.status(n).divergence_alarm);
    CHECK(cluster.status(n).errors.empty());
  }
}

namespace {

// Starts a member that was killed with one byte of what it keeps of itself changed: the digest.
void start_damaged(CpCluster& cluster, int n) {
  cluster.change_base(n, Space::kMeta, std::string(cp::StateMachine::kStateKey), [](auto& row) {
    Reader in(row);
    in.u8();
    for (int i = 0; i < 5; ++i) in.varint();
    row[row.size() - in.left()] ^= 1;
  });
  cluster.start(n);
}

std::size_t corrupt(CpCluster& cluster, int n) {
  return cluster.engine(n).alarms().list({}, AlarmType::kCorrupt).alarms.size();
}

}  // namespace

TEST_CASE("engine: whose state is not that of the others answers nobody, and the others go on") {
  CpCluster cluster({.checkpoint_table_bytes = 2048});
  const int leader = cluster.elect();
  for (int i = 0; i < 40; ++i) cluster.put_now(leader, "k", std::string(100, 'v'));
  const int odd = leader % 3 + 1;
  cluster.crash(odd);
  start_damaged(cluster, odd);
  SUBCASE("it follows") {}
  SUBCASE("it leads, until that is known") {
    cluster.run(20);
    CHECK(cluster.ask(leader, MoveLeaderRequest{CpCluster::id(odd)}).outcome == Outcome::kOk);
    CHECK(cluster.leader() == odd);
  }
  cluster.run(2 * kRound);
  for (int n = 1; n <= 3; ++n) {
    CHECK(cluster.status(n).divergence_alarm);
    CHECK(corrupt(cluster, n) == 1);
    for (int of = 1; of <= 3; ++of) {
      if (n == of) continue;
      CHECK(state(cluster, n, of) == (n == odd || of == odd ? "different" : "equal"));
    }
    if (n == odd) continue;
    CHECK(cluster.put_now(n, "k", "w").outcome == Outcome::kOk);
    CHECK(cluster.get_now(n, "k").outcome == Outcome::kOk);
    CHECK(!cluster.engine(n).trouble());
  }
  const std::string name = "n" + std::to_string(odd);
  CHECK(cluster.status(leader).errors[0].contains(" and " + name + " have differed since"));
  CHECK(cluster.leader() != odd);
  CHECK(cluster.engine(odd).trouble()->contains("differs from the other replicas"));
  CHECK(cluster.put_now(odd, "k", "x").reason == Reason::kCorrupt);
  CHECK(cluster.get_now(odd, "k").reason == Reason::kCorrupt);
  CHECK(cluster.wait(cluster.get(odd, "k", true)).reason == Reason::kCorrupt);

  // Started as it is, it does not forget; begun anew from the others, it takes its alarm back.
  cluster.restart(odd);
  cluster.run(50);
  CHECK(cluster.wait(cluster.get(odd, "k", true)).reason == Reason::kCorrupt);
  cluster.crash(odd);
  cluster.wipe(odd);
  cluster.start(odd);
  cluster.run(3 * kRound);
  for (int n = 1; n <= 3; ++n) {
    CHECK(corrupt(cluster, n) == 0);
    CHECK(!cluster.status(n).divergence_alarm);
    CHECK(cluster.get_now(n, "k").outcome == Outcome::kOk);
  }
}

TEST_CASE("engine: where as many differ as agree, nobody is believed") {
  CpCluster cluster({.members = 2, .checkpoint_table_bytes = 2048});
  const int leader = cluster.elect();
  for (int i = 0; i < 40; ++i) cluster.put_now(leader, "k", std::string(100, 'v'));
  const int other = 3 - leader;
  cluster.crash(other);
  start_damaged(cluster, other);
  cluster.run(2 * kRound);
  for (int n = 1; n <= 2; ++n) CHECK(cluster.get_now(n, "k").reason == Reason::kCorrupt);
}

TEST_CASE_FIXTURE(Elected, "engine: a member that cannot be compared with is no equal one") {
  cluster.put_now(leader, "k", "v");
  cluster.run(kRound + 10);
  const int gone = leader % 3 + 1;
  cluster.crash(gone);
  cluster.run(5 * kRound);
  CHECK(state(cluster, leader, gone) == "equal");  // it was, within the minute
  CHECK(cluster.status(leader).errors.empty());
  cluster.run(2 * kRound);
  CHECK(state(cluster, leader, gone) == "unknown");
  REQUIRE(cluster.status(leader).errors.size() == 1);
  CHECK(cluster.status(leader).errors[0].find("has not been verified for") != std::string::npos);
  CHECK(!cluster.status(leader).divergence_alarm);
}

TEST_CASE_FIXTURE(Elected, "state verifier: a new disk or member has a minute to be verified") {
  cluster.put_now(leader, "k", "v");
  cluster.run(7 * kRound);
  int fresh = leader % 3 + 1;
  cluster.filter = [&fresh](int from, int, const cp::Message& message) {
    return from != fresh || !std::holds_alternative<cp::StateDigest>(message.body);
  };
  SUBCASE("a replaced disk") {
    cluster.crash(fresh);
    cluster.wipe(fresh);
    cluster.start(fresh);
  }
  SUBCASE("a new member") {
    fresh = 4;
    MemberChangeRequest add;
    add.member = CpCluster::id(fresh);
    add.peer = "n4:2380";
    REQUIRE(cluster.ask(leader, add).outcome == Outcome::kOk);
    cluster.join(fresh);
  }
  const auto warns = [&] {
    StatusResult status;
    status.peers.emplace_back().id = CpCluster::id(fresh);
    cluster.engine(leader).describe(status);
    return std::ranges::any_of(status.errors, [](const std::string& text) {
      return text.contains("has not been verified");
    });
  };
  cluster.run(5 * kRound);
  CHECK(!warns());
  cluster.run(2 * kRound);
  CHECK(warns());
}

TEST_CASE_FIXTURE(test::FollowerRig, "state verifier: a replica is damaged once it is outvoted") {
  cp::StateVerifier verifier(ctx, members);
  apply(PutRequest{"k", "v"});
  verifier.on_applied();
  for (const MemberId peer : {test::k2, test::k3}) {
    CHECK(!verifier.damaged());
    verifier.on_digest(peer, {{1}, ~machine.fingerprint()});
    CHECK(verifier.tick().alarm.value_or(false) == (peer == test::k3));
  }
  CHECK(verifier.damaged());
}
