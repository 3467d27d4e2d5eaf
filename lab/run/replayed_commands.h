// Replays requests that a register history cannot model: data commands, range deletes, and all
// other requests to their keys. A read is stale if its AP node lacks an acknowledged write to the
// key.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "lab/run/incident.h"
#include "lab/run/virtual_cluster.h"

namespace capstan::lab {

class ReplayedCommands {
 public:
  struct Totals {
    Incident::Counts counts = {};  // a write is unknown until it is answered
    std::uint64_t stale_reads = 0;
    std::uint64_t overwritten = 0;            // accepted before a write that replaced the whole key
    std::vector<std::string> write_ids = {};  // of accepted writes
  };

  explicit ReplayedCommands(VirtualCluster& cluster)
      : cluster_(cluster), ask_(cluster.asker()), applied_(cluster.size()) {}

  // `request` must stay valid until it is answered.
  void begin(const Incident::Request& request);
  std::size_t open() const { return open_; }
  const Totals& totals() const { return totals_; }

 private:
  using Sequences = std::map<std::string, std::uint64_t>;  // by NAME:INCARNATION
  struct Key {
    Sequences acknowledged;
    std::uint64_t live_writes = 0;
  };

  void read(const Incident::Request& request);
  void write(const Incident::Request& request, RequestBody body);
  void replace_siblings(const Incident::Request& request);
  void accepted(const Incident::Request& request, const std::string& write_id);
  bool lacks(std::uint32_t node, const Sequences& writes);

  VirtualCluster& cluster_;
  Ask ask_;
  std::vector<Sequences> applied_;  // each node's version vector when it was last read
  std::map<std::string, Key> keys_;
  std::size_t open_ = 0;
  Totals totals_;
};

}  // namespace capstan::lab
