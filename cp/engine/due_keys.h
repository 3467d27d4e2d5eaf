// Finds the keys of a request that have expired and are still stored.
//
// The search changes nothing. It costs one lookup for each single key, and bounded scans of the
// expiry schedule and of the ranges.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/api/request.h"
#include "cp/state/state_machine.h"

namespace capstan::cp {

struct DueKeys {
  std::vector<std::string> keys;
  // The search reached its limit. `keys` may then have one key that has not expired. An END of it
  // only logs the time, after which reads hide the remaining keys.
  bool incomplete = false;
};

inline constexpr std::size_t kDueKeyRows = 4096;

// The keys in CP keyspaces whose deadline is in [from_ms, upto_ms]. Each scan ends after `rows_max`
// rows.
DueKeys find_due_keys(const StateMachine& machine, const RequestBody& body, std::int64_t from_ms,
                      std::int64_t upto_ms, std::size_t rows_max = kDueKeyRows);

}  // namespace capstan::cp
