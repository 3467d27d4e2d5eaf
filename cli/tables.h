// Rows as the subcommands print them.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "cli/cli.h"
#include "node/config/terminal.h"

namespace capstan::node {

// By the name of a row: "cart/7", or "user:7 field name" where it lies within a key.
std::string row_text(const std::string& name);
// "4.1 s ago", for a wall-clock time.
std::string time_ago(Micros wall);
// The first row says what the columns are, to people.
std::string table(const Cli& cli, std::vector<TableRow> rows,
                  const std::set<std::size_t>& right = {});

}  // namespace capstan::node
