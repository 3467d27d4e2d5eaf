// Redis's commands that count distinct elements without keeping them (datatypes/data_command.h).
//
// The HyperLogLog (crdt/hyperloglog.h) is an add-wins set of datatypes/sketch_elements.h. CP mode
// packs the registers into blocks. AP mode writes each register by itself, because an addition
// would otherwise carry its neighbors past a concurrent delete. Both modes read both forms.
//
//   cost    PFADD: a look at one block or register for each element. PFCOUNT: all registers
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult pfadd(DataStore& store, const Args& args);
DataResult pfcount(DataStore& store, const Args& args);
DataResult pfmerge(DataStore& store, const Args& args);

}  // namespace capstan::data
