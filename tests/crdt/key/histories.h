// Histories of one AP key: every interleaving of a small scope, and long random ones.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "tests/crdt/key/cluster.h"

namespace capstan::key_test {

// The commands that the clients of one kind of key send.
struct KeyKind {
  const char* name;
  Command first;  // creates the key, with a TTL
  std::vector<Command> commands;
};
const std::vector<KeyKind>& key_kinds();
const KeyKind& key_kind(const std::string& name);

// Syncs and expiries can happen at every point. The other steps are limited by these numbers.
struct Scope {
  std::size_t replicas = 2;
  bool starts_empty = false;
  bool frees_at_once = false;
  std::uint8_t commands = 2, ticks = 2, collections = 0;
  bool late_message = false, wrong_clock = false, old_copy = false;
  std::uint8_t unverified_syncs = 1;  // to a replica whose clock no peer has verified yet
};

struct Outcome {
  std::string failure;  // the broken law and the steps that lead there; empty if none
  std::uint64_t states = 0;
  Cluster::Counts counts;
};

Outcome explore_all(const KeyKind& kind, const Scope& scope);
// The seed selects the kind of key, the replicas and the faults.
Outcome run_random(std::uint64_t seed, int steps);

}  // namespace capstan::key_test
