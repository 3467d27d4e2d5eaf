// Finds the key prefixes on which the connections of a program raced. A run without a race shows
// how a level treats one client, but not whether it lets two clients both take the last item.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "lab/program/anomalies.h"

namespace capstan::lab {

// Each set has printable key prefixes (lab/run/key_prefixes.h).
struct Races {
  std::set<std::string> written = {};
  // Two connections had requests for a key outstanding at once, and one of them wrote it.
  std::set<std::string> overlapping = {};
  // AP: two connections of one test wrote a key, and neither write had seen the other.
  std::set<std::string> merged = {};
};

using InSameTest = std::function<bool(const Operation&, const Operation&)>;

Races find_races(const History& entries, const ClientView& view,
                 const std::vector<Finding>& findings, const InSameTest& in_same_test);

}  // namespace capstan::lab
