// `capstan compare -- COMMAND`. Every flag on the command line takes effect or is refused.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "cli/subcommand.h"
#include "lab/commands/compare_settings.h"

namespace capstan::lab {

// Whether the arguments have a command, or a flag that requires one.
bool names_program(const node::Invocation& call, const node::Parsed& flags);

// Stores the output files, given by extension. Returns an error message, or an empty string.
using ReportWriter =
    std::function<std::string(const CompareSettings&, const std::map<std::string, std::string>&)>;

// Returns the exit code.
int compare_program(const node::Invocation& call, const node::Parsed& flags,
                    const ReportWriter& write);

}  // namespace capstan::lab
