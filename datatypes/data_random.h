// Elements drawn at random (datatypes/data_command.h). What is drawn follows from a number that the door
// puts behind the key, so that every copy of the log draws alike.
//
//   SPOP key seed [count]              SRANDMEMBER key seed [count]
//   HRANDFIELD key seed [count [WITHVALUES]]
//   ZRANDMEMBER key seed [count [WITHSCORES]]
//
// A count below 0 may draw an element again.
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult hrandfield(DataStore& store, const Args& args);
DataResult spop(DataStore& store, const Args& args);
DataResult srandmember(DataStore& store, const Args& args);
DataResult zrandmember(DataStore& store, const Args& args);

}  // namespace capstan::data
