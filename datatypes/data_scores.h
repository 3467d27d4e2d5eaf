// Redis's commands on sorted sets (datatypes/data_command.h).
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult zadd(DataStore& store, const Args& args);
DataResult zcard(DataStore& store, const Args& args);
DataResult zcount(DataStore& store, const Args& args);
DataResult zincrby(DataStore& store, const Args& args);
DataResult zmscore(DataStore& store, const Args& args);
DataResult zpopmax(DataStore& store, const Args& args);
DataResult zpopmin(DataStore& store, const Args& args);
DataResult zrange(DataStore& store, const Args& args);
DataResult zrangebyscore(DataStore& store, const Args& args);
DataResult zrank(DataStore& store, const Args& args);
DataResult zrem(DataStore& store, const Args& args);
DataResult zremrangebyrank(DataStore& store, const Args& args);
DataResult zremrangebyscore(DataStore& store, const Args& args);
DataResult zrevrange(DataStore& store, const Args& args);
DataResult zrevrangebyscore(DataStore& store, const Args& args);
DataResult zrevrank(DataStore& store, const Args& args);
DataResult zscore(DataStore& store, const Args& args);

}  // namespace capstan::data
