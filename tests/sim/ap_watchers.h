// Simulated clients of the available path that keep a copy of a node's keys: each reads them all
// once and then follows a watch from the revision after that, slowly, through the node's crashes.
//
//   whole    in the end the copy is what the node holds, with its revisions and versions
//   ordered  revisions ascend, and each event names what was there before as the copy has it
//   durable  a node that lost nothing goes on in its next life where the copy stands, or says no
//
// One that the latest changes have left behind is told so, and reads anew. Keys that end by
// themselves are left out: reads hide them before they are taken away, which is when a watch tells.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/api/watch.h"
#include "tests/sim/cluster.h"

namespace capstan::sim {

class ApWatchers {
 public:
  explicit ApWatchers(Cluster& cluster);

  void start();
  // Nobody writes any more: all are to come to the end.
  // A watcher whose node has left the cluster moves to a member.
  void finish(const std::vector<int>& members);
  bool finished() const;
  // Where a copy of this node differs from what it holds, or nothing.
  std::string check(int node, const std::vector<KeyValue>& kvs) const;

 private:
  struct Watcher {
    int node = 0;
    std::uint64_t connection = 0;         // what was posted for an earlier one finds another number
    std::uint64_t life = 0;               // of the node
    std::unique_ptr<WatchStream> stream;  // none: looked after soon
    bool pull_due = false;
    Micros connected_at = 0, pulled_at = 0;
    bool asked_progress = false, finished = false;

    std::map<std::string, KeyValue> copy;
    std::uint64_t covered = 0;  // the copy is of this revision
    std::uint64_t start = 0;    // of the current watch
    std::uint64_t durable = 0;  // what a watch has shown is
  };

  void look_after(Watcher& watcher);
  void connect(Watcher& watcher);
  bool may_go_on(const Watcher& watcher) const;
  void pull_soon(Watcher& watcher);
  void pull(Watcher& watcher, node::Machine& machine);
  void take(Watcher& watcher, WatchMessage message, node::Machine& machine);
  void take_event(Watcher& watcher, WatchEvent event);
  void broken(const Watcher& watcher, const std::string& what);

  Cluster& cluster_;
  Rng& rng_;
  std::vector<std::unique_ptr<Watcher>> all_;
  bool finishing_ = false;
};

}  // namespace capstan::sim
