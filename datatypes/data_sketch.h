// Redis's commands that count distinct elements without keeping them (datatypes/data_command.h).
//
// HyperLogLog: an element's hash names one of 16,384 registers, and a rank that is rare in
// proportion to its height; a register keeps the highest. Each is an element of a set, so that two
// sides of a cut count together what either saw.
//
//   cost    PFADD: a look at one register for each element. PFCOUNT: all registers
//   error   0.81 % (standard deviation)
//   source  Ertl, "New cardinality estimation algorithms for HyperLogLog sketches",
//           arXiv:1702.01284, 2017, section 4
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult pfadd(DataStore& store, const Args& args);
DataResult pfcount(DataStore& store, const Args& args);
DataResult pfmerge(DataStore& store, const Args& args);

}  // namespace capstan::data
