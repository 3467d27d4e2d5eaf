// A scenario with a snapshot that delayed entries overtake. The mutant tests run it too.
#pragma once

#include <doctest/doctest.h>

#include <map>
#include <string>
#include <variant>
#include <vector>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

// A follower acknowledges entries beyond a snapshot, before that arrives or while it is staged.
// Returns true if the follower keeps them and then catches up.
inline bool late_snapshot_keeps_entries(bool while_staged) {
  CpCluster cluster({.checkpoint_table_bytes = 4096, .log_window_bytes = 0});
  const int leader = cluster.elect(), follower = leader % 3 + 1;
  cluster.run(20);
  cluster.crash(follower);
  std::map<Index, cp::Entry> entries;
  std::vector<cp::Message> chunks;
  cluster.filter = [&](int, int to, const cp::Message& message) {
    if (const auto* append = std::get_if<cp::Append>(&message.body)) {
      for (const cp::Entry& entry : append->entries) entries.emplace(entry.index, entry);
    }
    if (std::holds_alternative<cp::SnapshotChunk>(message.body)) chunks.push_back(message);
    return to != follower || chunks.empty();
  };
  cluster.put_keys(leader, 100, std::string(1000, 'v'));
  cluster.start(follower);
  REQUIRE(cluster.run_until([&] { return !chunks.empty(); }));
  cluster.put_now(leader, "after", "v");
  const cp::Raft& raft = cluster.engine(follower).raft();
  cp::Append delayed;
  delayed.prev = raft.log().last();
  for (const auto& [index, entry] : entries) {
    if (index > delayed.prev.index) delayed.entries.push_back(entry);
  }
  // The follower learns no newer commit index.
  cluster.filter = [&](int, int to, const cp::Message& message) {
    const auto* append = std::get_if<cp::Append>(&message.body);
    return to != follower || std::holds_alternative<cp::SnapshotChunk>(message.body) ||
           (append != nullptr && !append->commit);
  };
  cluster.disk(follower).checkpoints_held = true;
  chunks.insert(while_staged ? chunks.end() : chunks.begin(), cp::Message{raft.term(), delayed});
  for (const cp::Message& message : chunks) cluster.inject(leader, follower, message);
  cluster.settle();
  const Index last = delayed.entries.back().index;
  REQUIRE(raft.log().stable() == last);
  cluster.disk(follower).checkpoints_held = false;
  cluster.run(10);
  if (raft.log().last_index() < last) return false;
  cluster.filter = nullptr;
  return cluster.run_until([&] { return cluster.engine(follower).applied() >= last; });
}

}  // namespace capstan::test
