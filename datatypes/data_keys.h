// Redis's commands that take what is under one key to another (datatypes/data_command.h).
//
//   COPY from to [REPLACE]   RENAME from to   RENAMENX from to
//
// What arrives is written there anew: in AP mode, of what others write under the old name at the
// same time, numbers and fields stay there.
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult copy(DataStore& store, const Args& args);
DataResult rename(DataStore& store, const Args& args);
DataResult renamenx(DataStore& store, const Args& args);

}  // namespace capstan::data
