// Removes stored values from a data command, and keeps what decides how concurrent commands merge.
//
// Keys, options, scores, ranks, TTLs and the operands of bounded, max and min counters are kept.
// Set members, hash fields and JSON names become hashes that are equal on all nodes. Other values
// become placeholders of the same kind: integer, fraction or text.
#pragma once

#include <string>
#include <vector>

namespace capstan::node {

// `args` starts with the name of a write command (datatypes/data_command.h). The result is a valid
// command if `args` is, except that the context of MV.SET is a placeholder.
std::vector<std::string> redact_command(const std::vector<std::string>& args);

}  // namespace capstan::node
