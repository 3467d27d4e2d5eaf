// A client whose writes are often refused, in both modes. A refused write must have no effect on
// any node, whenever and for whatever reason the node refuses it.
//
// Each write leaves a unique mark, or deletes the mark of an acknowledged write. It asks for a
// random level, and may contain a later operation or an epoch that the node must refuse. Reads
// during the faults and on every member afterwards find no mark of a refused write. A refused
// delete leaves its mark in place.
#pragma once

#include <cstddef>
#include <deque>
#include <optional>
#include <set>
#include <vector>

#include "tests/sim/open_requests.h"

namespace capstan::sim {

class RefusedWrites {
 public:
  explicit RefusedWrites(Cluster& cluster)
      : cluster_(cluster), rng_(named_stream(cluster.world.seed(), "refused writes")) {}

  // Runs until the faults end.
  void start();
  bool idle() const { return requests_.empty(); }
  // Call it when the members have converged and idle() holds.
  void verify(const std::vector<int>& members);

 private:
  struct Mark {
    int node;
    Micros start;
    bool acknowledged = false, failed = false, was_read = false;
    bool may_be_deleted = false;
  };

  void step();
  void write(int node);
  Request obstruct(RequestOp change);
  std::set<std::size_t> note_marks(const TxnResult& result);
  void check_absent(std::size_t number);

  Cluster& cluster_;
  Rng rng_;
  OpenRequests requests_{cluster_};
  std::deque<Mark> marks_;
};

}  // namespace capstan::sim
