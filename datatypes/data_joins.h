// Redis's commands on several sorted sets at once (datatypes/data_command.h). Sets may stand among
// them, each element with the score 1.
//
//   ZUNION how key...             ZINTER, ZDIFF
//   ZUNIONSTORE how to key...     ZINTERSTORE, ZDIFFSTORE
//
// `how` is one text, made by the door: what becomes of several scores of one element ("sum", "min",
// "max"), and a factor for each set, if any is given: "sum 1 2.5".
//
// With "count:LIMIT", ZINTER returns only the size of the result, up to a LIMIT other than 0. This
// serves ZINTERCARD at every cluster version, because release 0.1.0 reads the word as "sum".
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult zdiff(DataStore& store, const Args& args);
DataResult zdiffstore(DataStore& store, const Args& args);
DataResult zinter(DataStore& store, const Args& args);
DataResult zinterstore(DataStore& store, const Args& args);
DataResult zunion(DataStore& store, const Args& args);
DataResult zunionstore(DataStore& store, const Args& args);

}  // namespace capstan::data
