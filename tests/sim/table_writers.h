// AP clients that draw every write from the command table (tests/laws/commands.h), and send it to
// any node. They share one key at a time, with two or three elements and short TTLs.
//
// tests/sim/key_oracle.h checks each key. Only a lost, corrupted or outdated disk excuses a
// difference, because the replicas then no longer hold what they have reported.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "tests/laws/commands.h"
#include "tests/sim/key_oracle.h"
#include "tests/sim/open_requests.h"

namespace capstan::sim {

class TableWriters {
 public:
  TableWriters(Cluster& cluster, const KeyOracle& oracle)
      : cluster_(cluster),
        oracle_(oracle),
        rng_(named_stream(cluster.world.seed(), "table writers")) {}

  // Of all their keys.
  static std::string prefix() { return kEnding + "-table-"; }

  // Runs until the faults end.
  void start();
  bool idle() const { return requests_.empty(); }
  // Call it when the members have converged. It deletes the keys.
  void verify(const std::vector<int>& members);

 private:
  static laws::Names names_of(std::size_t number);
  void begin_key();
  RequestBody draw_write();
  void send_next();

  Cluster& cluster_;
  const KeyOracle& oracle_;
  Rng rng_;
  OpenRequests requests_{cluster_};
  std::size_t keys_ = 0;
  std::int64_t writes_left_ = 0;
  std::string type_;          // most writes to the current key are for this type
  std::int64_t ttl_max_ = 0;  // in ms
};

}  // namespace capstan::sim
