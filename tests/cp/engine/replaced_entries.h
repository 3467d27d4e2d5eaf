// Scenarios in which a WAL holds entries that later records have replaced.
#pragma once

#include <doctest/doctest.h>

#include <algorithm>
#include <string>
#include <variant>

#include "cp/engine/records.h"
#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

// A deposed leader's uncommitted entries are replaced. It leads again, and sends its WAL to a
// member that was down. Returns true if it sends only committed entries.
inline bool catch_up_skips_replaced_entries() {
  CpCluster cluster({.members = 5, .checkpoint_table_bytes = 4096, .log_window_bytes = 0});
  const int first = cluster.elect(), absent = follower_of(cluster, first, 5);
  for (int n = 1; n <= 5; ++n) cluster.disk(n).past_kept = true;
  cluster.put_now(first, "before", "v");
  cluster.run(10);
  cluster.crash(absent);
  cluster.cut({first});
  cluster.put(first, "uncommitted", "v");
  const Term old_term = cluster.engine(first).raft().hard_state().term;
  const Index committed = cluster.engine(first).raft().commit();
  REQUIRE(cluster.run_until([&] { return cluster.leader() != 0 && cluster.leader() != first; }));
  cluster.heal();
  cluster.run(20);
  const MoveLeaderRequest back{CpCluster::id(first)};
  REQUIRE(cluster.ask(cluster.leader(), back).outcome == Outcome::kOk);
  cluster.put_keys(first, 100, std::string(100, 'v'));
  bool sent_replaced = false;
  cluster.filter = [&](int, int, const cp::Message& message) {
    const auto* append = std::get_if<cp::Append>(&message.body);
    sent_replaced |= append != nullptr && std::ranges::any_of(append->entries, [&](const auto& e) {
                       return e.term == old_term && e.index > committed;
                     });
    return !sent_replaced;
  };
  cluster.start(absent);
  cluster.run_until([&] { return sent_replaced || same_state(cluster, 5); });
  cluster.filter = nullptr;
  return !sent_replaced && same_state(cluster, 5) && cluster.disk(absent).installs == 0;
}

// A follower loses an entry in the middle of its WAL, recovers, and crashes before a checkpoint.
// Returns true if it then starts as a voter.
inline bool recovered_member_keeps_vote() {
  CpCluster cluster(3);
  const int leader = cluster.elect(), member = follower_of(cluster, leader);
  cluster.put_keys(leader, 10);
  cluster.run(10);
  auto& records = cluster.disk(member).log.records;
  REQUIRE(std::erase_if(records, [](const RecoveredRecord& record) {
            const auto entry = cp::entry_of(record);
            return entry && entry->index == Index{5};
          }) == 1);
  cluster.restart(member);
  cluster.disk(member).checkpoints_held = true;
  REQUIRE(!cluster.is_normal(member));
  REQUIRE(cluster.run_until([&] { return cluster.is_normal(member); }));
  cluster.restart(member);
  return cluster.is_normal(member);
}

}  // namespace capstan::test
