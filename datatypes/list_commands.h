// The list commands.
#pragma once

#include <span>

#include "datatypes/data_command.h"

namespace capstan::data {

// Sorted by name.
inline std::span<const DataCommand> list_commands() { return {}; }

}  // namespace capstan::data
