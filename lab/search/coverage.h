// What the trials of a search exercised. It counts what happened, and not what was planned.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "lab/search/trial.h"
#include "lab/search/trial_record.h"

namespace capstan::lab {

// How two operations met. Both sent a request for one key, and at least one of these was a write.
enum class Race : std::uint8_t { kAcrossPartition, kConcurrent, kSequential };
inline constexpr std::array<std::string_view, 3> kRaces = {"across_partition", "concurrent",
                                                           "sequential_on_two_nodes"};

struct OperationCoverage {
  OperationType type = {};
  std::uint64_t started = 0;
  // It was served and sent a request. Unless it is a query, it did not decline.
  std::uint64_t completed = 0;
  std::uint64_t wrote = 0;
};

// A possible limit of the workload that no decided trial reached.
struct UnreachedLimit {
  enum class Kind : std::uint8_t { kCount, kSeconds };
  Kind kind = Kind::kCount;
  std::int64_t value = 0;
  std::string operation = {};  // of a count: it would have to repeat `value` times
};

struct Coverage {
  using TypePair = std::pair<std::uint32_t, std::uint32_t>;  // ascending

  std::vector<OperationCoverage> operations = {};  // by type
  KeyPrefixes prefixes = {};
  bool has_uncounted_writes = false;  // see lab/run/script_losses.h
  Micros longest_partition = 0, longest_wait = 0;
  std::uint32_t most_repetitions = 0;
  std::vector<UnreachedLimit> unreached = {};
  // These count trials. An undecided trial adds to no other figure than the first two.
  std::uint64_t trials = 0, undecided = 0, user_moves = 0;
  std::array<std::uint64_t, kRisks.size()> faults = {};
  std::map<TypePair, std::array<std::uint64_t, kRaces.size()>> races = {};
  std::string undecided_cause = {};  // of the first

  void add(const SearchTrial& trial, const TrialRecord& result);
};

}  // namespace capstan::lab
