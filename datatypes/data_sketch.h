// Redis's commands that count distinct elements without keeping them (datatypes/data_command.h).
//
// Each register of the HyperLogLog (crdt/hyperloglog.h) is an element of an add-wins set.
//
//   cost    PFADD: a look at one register for each element. PFCOUNT: all registers
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult pfadd(DataStore& store, const Args& args);
DataResult pfcount(DataStore& store, const Args& args);
DataResult pfmerge(DataStore& store, const Args& args);

}  // namespace capstan::data
