// Directed histories of one AP key. Each states the reads that docs/consistency.md promises, and
// also runs under the oracle (tests/crdt/key/cluster.h).
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace capstan::key_test {

struct Scenario {
  std::string_view name;
  std::string (*run)();  // returns the first wrong read or broken law, or nothing
};

const std::vector<Scenario>& scenarios();

}  // namespace capstan::key_test
