// Clients that run scripts at any node during the faults. Each call takes a ticket from a counter
// and records it. In CP mode it also passes the ticket through a stream and a consumer group.
//
//   both modes   A script is atomic: every reader sees as many records as tickets. An acknowledged
//                call has its record, and a failed one has none.
//   CP           Tickets follow the real-time order. The records hold a time and a random number,
//                so the oracle for equal states checks determinism.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class ScriptUsers {
 public:
  ScriptUsers(Cluster& cluster, std::uint64_t seed) : cluster_(cluster), rng_(seed + 1) {}

  void start();
  // Call it when the members have converged.
  void verify(const std::vector<int>& members);

 private:
  struct Call {
    int node;
    Micros start;
    bool failed = false, acknowledged = false;
  };

  bool is_cp() const { return cluster_.options.mode == Mode::kCp; }
  void step();
  void take_ticket(SimNode& node);
  TxnRequest request(ByteView source, const std::string& argument, bool read_only);
  std::optional<std::string> result_of(const Reply& reply);
  void check_balance(const Reply& reply);

  Cluster& cluster_;
  Rng rng_;
  std::deque<Call> calls_;
  std::int64_t highest_ticket_ = 0;
};

}  // namespace capstan::sim
