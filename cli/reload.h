// SIGHUP: a running node reads its configuration again.
#pragma once

#include "cli/subcommand.h"
#include "node/config/options.h"
#include "node/server/node.h"

namespace capstan::node {

// Reads what `capstan serve ARGS` would take now. What can change in a running node does; what else
// differs from `running` is traced, since it needs a restart; a configuration that does not hold
// together changes nothing. `running` follows.
void reload(Args args, Parsed& running, Node& node);

}  // namespace capstan::node
