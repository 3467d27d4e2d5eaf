// One client at each AP node, which checks every read for causal order and atomic visibility.
//
// A client overwrites its own strings and hash fields, several in one transaction. A write depends
// on all that its client has seen. Once a client has read a write, that reply and every later one
// must show the rest of the write, its dependencies, or later values. A new actor starts a new
// client with new keys, because a restart can lose what was visible but not durable.
//
// Source  Lloyd et al., "Don't Settle for Eventual", SOSP 2011; Bailis et al., "Scalable Atomic
//         Visibility with RAMP Transactions", SIGMOD 2014.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "crdt/version_vector.h"
#include "tests/sim/cluster.h"

namespace capstan::sim {

class CausalReads {
 public:
  CausalReads(Cluster& cluster, std::uint64_t seed) : cluster_(cluster), rng_(seed * 31 + 7) {}

  // Runs until shortly after the faults have ended, in half of the schedules.
  void start();
  // Reads at once if the node is merging a sync.
  void turned(int node);

 private:
  // The number of the latest write to each slot. A slot is a key or a field.
  using Versions = std::map<std::string, std::size_t>;
  struct Write {
    int node = 0;
    Micros time = 0;
    Versions implies;  // itself and its dependencies
    bool is_acknowledged = false;
  };
  struct Client {
    Actor actor;
    std::string name;
    Versions seen;
    bool busy = false;
  };

  std::optional<Actor> actor_of(int node);
  void step();
  void act(int node, bool writes);
  void write(int node);
  void read(int node);
  void submit(int node, TxnRequest txn, std::move_only_function<void(const TxnResult&)> done);
  void check(int node, const std::vector<std::string>& asked, const Versions& found);

  Cluster& cluster_;
  Rng rng_;
  bool running_ = false;
  std::map<int, Client> clients_;
  std::size_t clients_started_ = 0;
  std::vector<Write> writes_;
  std::vector<std::string> slots_;
};

}  // namespace capstan::sim
