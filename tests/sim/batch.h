// Many seeds, spread over processes, their counters added up.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "core/util/types.h"
#include "tests/sim/options.h"

namespace capstan::sim {

struct BatchOptions {
  Mode mode = Mode::kCp;
  std::uint64_t seed = 1;
  std::uint64_t count = 1;
  int jobs = 1;
  bool trace = false;  // print every note
  std::optional<std::string> keys;  // print the changes of the AP keys that contain this
  bool twice = false;  // run each seed twice and compare the hashes
  Overrides overrides;
};

// Runs seeds seed .. seed + count - 1; prints failures with the line that replays them, and the
// counters. The exit code: 0 all green, 1 not.
int run_batch(const BatchOptions& options);

}  // namespace capstan::sim
