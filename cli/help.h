// The pages of `capstan help`.
#pragma once

#include <string>
#include <string_view>

#include "cli/subcommand.h"

namespace capstan::node {

// The output of `capstan` without arguments.
std::string first_page();
// All commands by group, with their summaries.
std::string command_overview(Registry registry);
// The help text of the command, followed by its flags.
std::string help_page(const Subcommand& command);
// The part of the page before its flags.
std::string help_text(const Subcommand& command);

// These two return an exit code, which the caller passes to finish_output().
int print_page(const std::string& page);
int print_help(Registry registry, const std::string& topic);
// Reports that `name` is no known `kind`, such as "command", and suggests a similar name.
int report_unknown_name(Registry registry, std::string_view kind, const std::string& name);

}  // namespace capstan::node
