// Members that miss more than Raft's window holds: the log from disk, or the state itself.
#include "cp/engine/log_catch_up.h"

#include <doctest/doctest.h>

#include <string>

#include "tests/cp/engine/rig.h"

using namespace capstan;
using test::CpCluster;
using test::follower_of;
using test::same_state;
using test::value_of;

TEST_CASE("engine: a member too far behind gets the state, and crashes on the way do no harm") {
  // A window of nothing: whoever misses a checkpoint needs the snapshot.
  CpCluster cluster({.checkpoint_table_bytes = 4096, .log_window_bytes = 0});
  const int leader = cluster.elect();
  const int victim = follower_of(cluster, leader);
  cluster.put_now(leader, "before", "v");
  cluster.run(10);
  cluster.crash(victim);
  cluster.put_keys(leader, 100, std::string(100, 'v'));
  SUBCASE("plainly") { cluster.start(victim); }
  SUBCASE("its disk wiped besides") {
    cluster.wipe(victim);
    cluster.start(victim);
    CHECK(cluster.run_until([&] { return cluster.is_normal(victim); }));
  }
  SUBCASE("crashing while pieces are staged") {
    cluster.start(victim);
    cluster.disk(victim).checkpoints_held = true;
    cluster.run(30);
    cluster.restart(victim);
  }
  SUBCASE("crashing after the install, before the log knows of it") {
    cluster.start(victim);
    CHECK(cluster.run_until([&] {
      cluster.disk(victim).held = cluster.is_normal(victim);
      return cluster.disk(victim).installs > 0;
    }));
    cluster.restart(victim);
  }
  SUBCASE("while writes go on") {
    cluster.start(victim);
    for (int i = 0; i < 50; ++i) {
      cluster.put(leader, "m" + std::to_string(i), std::string(100, 'w'));
      cluster.run();
    }
  }
  CHECK(cluster.run_until([&] { return same_state(cluster); }));
  CHECK(cluster.put_now(victim, "after", "v").outcome == Outcome::kOk);
  cluster.restart_all();
  cluster.elect();
  CHECK(value_of(cluster.get_now(victim, "k99")) == std::string(100, 'v'));
  CHECK(value_of(cluster.get_now(victim, "after")) == "v");
  CHECK(cluster.run_until([&] { return same_state(cluster); }));
}

TEST_CASE("engine: what the window does not hold any more is sent from the log on disk") {
  CpCluster cluster({.checkpoint_table_bytes = 4096, .log_window_bytes = 0});
  int leader = cluster.elect();
  const int victim = follower_of(cluster, leader);
  for (int n = 1; n <= 3; ++n) cluster.disk(n).past_kept = true;
  cluster.put_now(leader, "before", "v");
  cluster.run(10);
  const auto write = [&] { cluster.put_keys(leader, 100, std::string(100, 'v')); };
  bool by_state = false;
  int sent = 0;
  SUBCASE("to one that was away") {
    cluster.crash(victim);
    write();
    cluster.start(victim);
  }
  SUBCASE("while writes go on") {
    cluster.crash(victim);
    write();
    cluster.start(victim);
    for (int i = 0; i < 50; ++i) {
      cluster.put(leader, "m" + std::to_string(i), std::string(100, 'w'));
      cluster.run();
    }
  }
  SUBCASE("though messages are lost") {
    cluster.crash(victim);
    write();
    cluster.filter = [&](int, int, const cp::Message& message) {
      return !std::holds_alternative<cp::Append>(message.body) || ++sent % 3 != 0;
    };
    cluster.start(victim);
  }
  SUBCASE("to one whose log has a dead end, of when it led") {
    // Nothing of it was ever committed, and it is longer than what came in its place.
    cluster.cut({leader});
    for (int i = 0; i < 30; ++i) cluster.put(leader, "dead", std::to_string(i));
    const int old = leader;
    CHECK(cluster.run_until([&] { return cluster.leader() != 0 && cluster.leader() != old; }));
    leader = cluster.leader();
    write();
    cluster.heal();
  }
  SUBCASE("and if that is gone meanwhile, it gets the state") {
    cluster.crash(victim);
    write();
    cluster.disk(leader).past_kept = false;
    cluster.start(victim);
    by_state = true;
  }
  CHECK(cluster.run_until([&] { return same_state(cluster); }));
  int installs = 0, reads = 0;
  for (int n = 1; n <= 3; ++n) {
    installs += cluster.disk(n).installs;
    reads += cluster.disk(n).log_reads;
  }
  CHECK((installs > 0) == by_state);
  CHECK((reads > 0) == !by_state);
}

TEST_CASE("engine: small writes meanwhile do not make the log go out faster than its calm pace") {
  CpCluster cluster({.checkpoint_table_bytes = 4096, .log_window_bytes = 0});
  const int leader = cluster.elect();
  const int victim = follower_of(cluster, leader);
  for (int n = 1; n <= 3; ++n) cluster.disk(n).past_kept = true;
  cluster.crash(victim);
  constexpr int kMiB = 40;  // at 8 MiB a second
  for (int i = 0; i < 4 * kMiB; ++i) cluster.put_now(leader, "k", std::string(256 * 1024, 'v'));
  const std::uint64_t target = cluster.engine(leader).applied().value;
  cluster.start(victim);
  int ticks = 0;
  while (cluster.engine(victim).applied().value < target && ticks < 2000) {
    for (int i = 0; i < 4; ++i) cluster.put(leader, "small", std::to_string(i));
    cluster.run();
    ++ticks;
  }
  CHECK(ticks > 450);
  CHECK(ticks < 800);
}

TEST_CASE_FIXTURE(test::LeaderRig, "log catch-up: entries that the disk lacks cause a snapshot") {
  log.request_checkpoint();
  log.checkpoint([] {});
  disk.work();
  cp::PastLog past;
  past.reset(ctx.applied);
  past.written({2}, 1, 0);
  cp::SnapshotSender snapshots(ctx, members, past, retention);
  cp::LogCatchUp catch_up(ctx, members, past, retention, snapshots);
  catch_up.begin(test::k3);
  snapshots.advance();
  CHECK(sent.empty());
  catch_up.on_rejected(test::k3, {true, true, {}, {1}, {}});  // it lacks entry 1, too
  snapshots.advance();
  CHECK(take<cp::SnapshotChunk>().size() == 1);
}
