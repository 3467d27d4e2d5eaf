// Finds the pairs of calls that meet on a key, by running each candidate in both sequences.
//
// Invariant: no two meetings have the same behaviours, conflicts and equalities of inputs.
#pragma once

#include <vector>

#include "lab/search/call_finder.h"

namespace capstan::lab {

struct Meeting {
  CallPair pair = {};
  bool is_symmetric = false;  // it does not matter which operation is first
};

std::vector<Meeting> find_meetings(const std::vector<Call>& calls, const PlanOptions& plan,
                                   const TrialSpace& space, const SearchRunner& run);

}  // namespace capstan::lab
