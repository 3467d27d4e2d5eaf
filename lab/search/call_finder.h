// Finds a call for each behaviour of each operation, by running operations in sequence at one node.
//
// A behaviour consists of the executed lines, the commands, the key prefixes, the requests that
// found data, the fields that the operation sets and its completion. The finder tries the ends of
// each range and the constants of the script as inputs. It repeats each operation, and runs each
// one after each call that writes.
//
// Invariants: the result depends only on the results of the trials. No operation of a prelude can
// be left out. The numbers of calls and trials are bounded.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "lab/search/call_pairs.h"
#include "lab/search/trial_record.h"

namespace capstan::lab {

// It returns nothing once the search has ended.
using SearchRunner = std::function<std::optional<TrialRecord>(const SearchTrial&)>;

std::vector<Call> find_calls(const Workload& workload, const PlanOptions& plan,
                             const TrialSpace& space, const SearchRunner& run);

std::uint64_t behaviour_hash(const TrialOperation& op);
// The operations in sequence at the leader, or at the homes of pinned users. Each node has their
// writes afterwards.
SearchTrial sequence_of(const std::vector<ChosenOperation>& operations, const PlanOptions& plan,
                        const TrialSpace& space);

}  // namespace capstan::lab
