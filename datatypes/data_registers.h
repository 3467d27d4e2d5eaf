// Commands of our own, on registers that merge and that Redis does not have (datatypes/data_command.h).
// Each is made of elements of one collection, which are added and removed alone: so in AP mode two
// sides of a cut come together as sets do, and in CP mode the log orders them.
//
//   MV.SET key value [context]   a value beside those that `context` does not name; without it
//   beside all MV.GET key                   a context, then every value that nothing has replaced
//   FLAG.ENABLE key   FLAG.DISABLE key   FLAG.GET key [DISABLEWINS]
//                                where both were said at the same time, the reader says which wins
//   MAX.SET key number   MAX.GET key   MIN.SET key number   MIN.GET key
//                                the highest, or the lowest, that anybody ever set
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

inline constexpr std::size_t kSiblingsMax = 100;  // of one key; beyond, somebody must read them

// Of a row that is a value of MV.SET: what its name and those of all beside it begin with. Of any
// other: empty.
std::string siblings_prefix(ByteView row);

DataResult flag_disable(DataStore& store, const Args& args);
DataResult flag_enable(DataStore& store, const Args& args);
DataResult flag_get(DataStore& store, const Args& args);
DataResult max_get(DataStore& store, const Args& args);
DataResult max_set(DataStore& store, const Args& args);
DataResult min_get(DataStore& store, const Args& args);
DataResult min_set(DataStore& store, const Args& args);
DataResult mv_get(DataStore& store, const Args& args);
DataResult mv_set(DataStore& store, const Args& args);

}  // namespace capstan::data
