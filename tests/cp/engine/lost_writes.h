// A cluster that has lost committed writes, and the member that still holds them. The mutant tests
// run these scenarios too.
#pragma once

#include <string>

#include "tests/cp/engine/cp_cluster.h"

namespace capstan::test {

struct LostWrites {
  struct Options {
    int new_writes = 1;        // of the new leader; there are 20 lost writes
    bool by_snapshot = false;  // the new leader restarts, and keeps no log behind its checkpoints
  };

  // One follower misses the writes, and the other returns to an old copy. The holder has crashed.
  explicit LostWrites(Options options)
      : cluster(options.by_snapshot
                    ? CpCluster::Options{.checkpoint_table_bytes = 4096, .log_window_bytes = 0}
                    : CpCluster::Options{}) {
    const int copied = holder % 3 + 1, behind = copied % 3 + 1;
    cluster.run(20);
    const auto restore = cluster.copy_disk(copied);
    cluster.crash(behind);
    cluster.put_keys(holder, 20, "lost");
    cluster.crash(holder);
    cluster.crash(copied);
    restore();
    cluster.start(copied);
    cluster.start(behind);
    const auto write = [&] {
      for (int i = 0; i < options.new_writes; ++i) {
        cluster.put_now(cluster.elect(), "new", std::string(1000, 'v'));
      }
    };
    write();
    if (!options.by_snapshot) return;
    cluster.restart(copied);
    cluster.restart(behind);
    write();
  }

  // Starts the holder. Returns true if it stops with its log and its state unchanged.
  bool holder_stops() {
    cluster.start(holder);
    const cp::EntryId last = cluster.engine(holder).raft().log().last();
    cluster.run(50);
    const cp::Engine& engine = cluster.engine(holder);
    return engine.log_conflict() && engine.raft().log().last() == last &&
           cluster.disk(holder).installs == 0 && !engine.ready() && !engine.caught_up() &&
           refuses(cluster.get(holder, "new")) && refuses(cluster.get(holder, "k0", true)) &&
           refuses(cluster.put(holder, "k", "v"));
  }

  // Restarts a stopped holder without any peer.
  bool holder_stops_again() {
    cluster.cut({holder});
    cluster.restart(holder);
    return cluster.engine(holder).log_conflict() && refuses(cluster.get(holder, "k0", true));
  }

  // Starts the holder, which gets the leader's heartbeats long before its first append.
  bool holder_serves_no_early_read() {
    cluster.drop<cp::Append>(holder);
    cluster.start(holder);
    cluster.run(10);
    const PendingReply read = cluster.get(holder, "new");
    cluster.run(50);
    cluster.filter = {};
    return refuses(read);
  }

  bool refuses(const PendingReply& pending) {
    const Reply reply = cluster.wait(pending);
    return reply.outcome == Outcome::kFailed && reply.detail.contains("--from-data-dir");
  }

  CpCluster cluster;
  const int holder = cluster.elect();
};

}  // namespace capstan::test
