// Moves the entries of an AP store that has ended into the Raft log (cp/state/conflict_archive.h).
// Every member does that for its own replica before it deletes it, and skips what the log has.
//
// An ID is the losing write's ID and whether the entry has its deadline. From cluster version 5,
// a write can have several elements, so their IDs end with a u64 hash of the row. An entry is
// encoded as in ap/wire/loss.h.
//
// Invariant: an entry leaves the queue only when the log has applied it.
#pragma once

#include <deque>
#include <vector>

#include "ap/wire/loss.h"
#include "cp/engine/engine.h"
#include "node/machine/requests.h"

namespace capstan::node {

KeyspaceStep archive_step(Epoch store, const std::vector<ap::Loss>& losses, ClusterVersion version);

class ConflictArchiver {
 public:
  ConflictArchiver(cp::Engine& log, Epoch store, ClusterVersion version)
      : log_(log), store_(store), version_(version) {}

  void add(std::vector<ap::Loss> losses);
  // Submits the next batch. Call it while the log is not applying an entry.
  void advance(Micros monotonic);
  bool is_done() const { return queue_.empty() && batch_.empty(); }

 private:
  cp::Engine& log_;
  Epoch store_;
  ClusterVersion version_;
  std::deque<ap::Loss> queue_;
  std::vector<ap::Loss> batch_;
  InternalRequests steps_;
  bool is_submitted_ = false;
  Micros retry_at_ = 0;
};

}  // namespace capstan::node
