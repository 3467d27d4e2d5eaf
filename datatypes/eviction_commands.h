// The two commands with which a node evicts keys (node/machine/cache/evictor.h). Both need cluster
// version 5.
//
//   EVICT.LIST from to limit          the key to continue with or null, then each key and its
//                                     deadline in ms or -1
//   EVICT bytes all|volatile key...   removes keys in order until about `bytes` are free, and
//                                     returns how many of the keys it has looked at
#pragma once

#include <span>

#include "datatypes/data_command.h"

namespace capstan {

std::span<const DataCommand> eviction_commands();

}  // namespace capstan
