// Reads the numbers in the source of a script, including expressions such as `15 * MINUTE`. They
// stand in for the limits that no command, reply or variable shows at run time.
//
// Invariant: `compared` and `times` are subsets of `all`.
#pragma once

#include <cstdint>
#include <set>
#include <string_view>

namespace capstan::lab {

struct ScriptConstants {
  // Omits the settings, the weights and the ranges of draws. A local counts where it is used.
  std::set<double> all = {};
  std::set<double> times = {};     // those that closely follow a time or a command that sets a TTL
  std::set<double> compared = {};  // the other operands of <, <=, > and >=
  bool reads_time = false, names_expiry = false;
};
ScriptConstants script_constants(std::string_view source);

// The numbers of the lines that hold more than the end of a block, from 1. It omits those with
// the comment "-- unreachable".
std::set<std::uint32_t> statement_lines(std::string_view script);

}  // namespace capstan::lab
