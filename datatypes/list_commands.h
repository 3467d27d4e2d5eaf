// The list commands, and ZMPOP, which shares its key selection with LMPOP.
//
// The arguments are those of Redis, except that the keys of a pop from several keys come last:
//
//   LMPOP LEFT|RIGHT count key...    nil, or [key, [element...]]
//   ZMPOP MIN|MAX count key...       nil, or [key, the result of ZPOPMIN or ZPOPMAX]
//
// In AP mode each element merges as a last-writer-wins row. Concurrent inserts all survive, two
// replicas can pop the same element, and a removal affects only the elements that it saw.
#pragma once

#include <span>

#include "datatypes/data_command.h"

namespace capstan::data {

// Sorted by name.
std::span<const DataCommand> list_commands();

}  // namespace capstan::data
