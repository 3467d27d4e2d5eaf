// Finds the key prefixes on which the connections of a program raced. A run without a race shows
// how a level treats one client, but not whether it lets two clients both take the last item.
#pragma once

#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "lab/program/anomalies.h"

namespace capstan::lab {

struct PrefixRace {
  std::string prefix = {};              // of the key (lab/run/key_prefixes.h), printable
  std::vector<std::size_t> tests = {};  // that can have caused it; empty if that is unknown
  friend auto operator<=>(const PrefixRace&, const PrefixRace&) = default;
};

struct Races {
  std::set<std::string> written = {};  // prefixes
  // Two connections had requests for a key outstanding at once, and one of them wrote it.
  std::set<PrefixRace> overlapping = {};
  // AP: two connections of one test wrote a key, and neither write had seen the other.
  std::set<PrefixRace> merged = {};
};

// Both return indexes of the run's tests.
struct TestsOfRequests {
  // The estimate. A program without tests counts as one test.
  std::function<std::optional<std::size_t>(const Operation&)> likely;
  std::function<std::vector<std::size_t>(const Operation&)> possible;
};

Races find_races(const History& entries, const ClientView& view,
                 const std::vector<Finding>& findings, const TestsOfRequests& tests);

}  // namespace capstan::lab
