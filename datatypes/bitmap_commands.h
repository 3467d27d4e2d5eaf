// Redis's bitmap commands. A bitmap is a string, so each write replaces the whole value, and
// concurrent AP writes merge by last-writer-wins. They need cluster version 5.
//
// Invariant: a command checks all its arguments before it writes.
//
// Source  redis.io, the pages of SETBIT, GETBIT, BITCOUNT, BITPOS, BITOP and BITFIELD.
#pragma once

#include <span>

#include "datatypes/data_command.h"

namespace capstan {

std::span<const DataCommand> bitmap_commands();

}  // namespace capstan
