// Redis's commands on sets (datatypes/data_command.h). What SPOP takes, and SMOVE, is taken as by SREM:
// in AP mode both sides of a cut may take the same element, and one that adds it again has it back.
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult sadd(DataStore& store, const Args& args);
DataResult scard(DataStore& store, const Args& args);
DataResult sdiff(DataStore& store, const Args& args);
DataResult sdiffstore(DataStore& store, const Args& args);
DataResult sinter(DataStore& store, const Args& args);
DataResult sintercard(DataStore& store, const Args& args);
DataResult sinterstore(DataStore& store, const Args& args);
DataResult sismember(DataStore& store, const Args& args);
DataResult smembers(DataStore& store, const Args& args);
DataResult smismember(DataStore& store, const Args& args);
DataResult smove(DataStore& store, const Args& args);
DataResult srem(DataStore& store, const Args& args);
DataResult sunion(DataStore& store, const Args& args);
DataResult sunionstore(DataStore& store, const Args& args);

}  // namespace capstan::data
