// Producers and consumers that use one list as a queue at any node, during the faults.
//
//   both modes   Only pushed values appear, and all members end with the same list. An acknowledged
//                push is delivered or remains, and an acknowledged pop does not come back.
//   CP           A value is delivered once and in real-time order, and a pop finds nothing only if
//                the queue may be empty.
//
// Source  Henzinger, Sezgin & Vafeiadis, "Aspect-Oriented Linearizability Proofs", CONCUR 2013.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tests/sim/cluster.h"

namespace capstan::sim {

class ListQueue {
 public:
  ListQueue(Cluster& cluster, std::uint64_t seed) : cluster_(cluster), rng_(~seed) {}

  // Runs until the faults end, in a third of the schedules.
  void start();
  // Call it when the members have converged.
  void verify(const std::vector<int>& members);

 private:
  static constexpr Micros kUnanswered = INT64_MAX;
  struct Call {
    Micros start = 0;
    Micros end = kUnanswered;  // of an acknowledged call
    bool failed = false;
    std::optional<std::string> popped = {};
    int node = 0;
  };
  // The pop of each delivered value. A value that remains has one that begins after all others.
  using Deliveries = std::map<std::string, Call>;

  void step();
  void submit(SimNode& node, std::vector<std::string> args, Call& call);
  std::optional<std::vector<std::string>> read(int node);
  std::string check(const std::vector<std::string>& remaining) const;
  bool is_durable(const Call& call) const;
  bool may_return(const Call& push, const Call& pop) const;
  std::string check_order(const Deliveries& deliveries) const;

  Cluster& cluster_;
  Rng rng_;
  std::map<std::string, Call> pushes_;  // by value
  std::deque<Call> pops_;
  int unanswered_ = 0;
};

}  // namespace capstan::sim
