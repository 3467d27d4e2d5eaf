// The rows that datatypes/stream adds to the command table.
#pragma once

#include <span>

#include "datatypes/data_command.h"

namespace capstan::stream {

std::span<const DataCommand> commands();

}  // namespace capstan::stream
