// Replication of entries that are expensive to repeat. The mutant tests run these scenarios too.
#pragma once

#include <cstddef>
#include <string>
#include <variant>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

inline constexpr std::size_t kLargeValueBytes = kRequestBytesMax - 100;

// The follower receives a whole in-flight window, and all acknowledgements of it are lost.
inline bool full_window_survives_lost_acknowledgements() {
  Elected up;
  up.cluster.run(20);
  up.cluster.filter = [&](int from, int, const cp::Message& message) {
    return from != up.follower || !std::holds_alternative<cp::AppendReply>(message.body);
  };
  up.cluster.put_keys(up.leader, kInflightBytesMax / kLargeValueBytes + 2,
                      std::string(kLargeValueBytes, 'v'));
  up.cluster.filter = {};
  return up.cluster.put_now(up.follower, "k", "v").outcome == Outcome::kOk;
}

// A follower has missed a large entry, and needs 300 ms to store it. Returns how often the leader
// sends that entry from its memory or its disk, or 0 if the follower does not catch up.
inline int copies_for_a_slow_disk(bool from_disk) {
  CpCluster cluster(from_disk
                        ? CpCluster::Options{.checkpoint_table_bytes = 4096, .log_window_bytes = 0}
                        : CpCluster::Options{});
  const int leader = cluster.elect();
  const int follower = follower_of(cluster, leader);
  cluster.run(20);
  cluster.disk(leader).past_kept = true;
  cluster.cut({follower});
  cluster.put_now(leader, "large", std::string(kLargeValueBytes, 'v'));
  cluster.run(3);
  int copies = 0;
  cluster.filter = [&](int, int to, const cp::Message& message) {
    const auto* append = std::get_if<cp::Append>(&message.body);
    if (to != follower || append == nullptr) return true;
    for (const cp::Entry& entry : append->entries) {
      if (entry.bytes() >= kLargeValueBytes && ++copies == 1) cluster.disk(follower).held = true;
    }
    return true;
  };
  cluster.heal();
  cluster.put(leader, "small", "v");  // the follower rejects it, so the leader probes
  cluster.settle();
  cluster.run_until([&] { return copies > 0; });
  cluster.run(30);
  cluster.disk(follower).held = false;
  return cluster.run_until([&] { return same_state(cluster); }) ? copies : 0;
}

}  // namespace capstan::test
