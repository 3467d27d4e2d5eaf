// The status table, which `capstan status` and `capstan keyspace show` share.
#pragma once

#include "cli/cli.h"

namespace capstan::node {

// Prints the status of every node. A nonzero epoch selects a keyspace with its own replica group.
int show_status(Cli& cli, Epoch keyspace);

}  // namespace capstan::node
