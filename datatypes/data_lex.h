// Redis's commands on sorted sets by the order of bytes. They are for sets whose elements all have
// one score; here they pay no heed to scores at all.
//
//   ZRANGEBYLEX key from to [LIMIT skip count]      ends: [inclusive, (exclusive, - and +
//   ZREVRANGEBYLEX key to from [LIMIT skip count]   ZLEXCOUNT, ZREMRANGEBYLEX key from to
#pragma once

#include "datatypes/data_elements.h"

namespace capstan::data {

DataResult zlexcount(DataStore& store, const Args& args);
DataResult zrangebylex(DataStore& store, const Args& args);
DataResult zremrangebylex(DataStore& store, const Args& args);
DataResult zrevrangebylex(DataStore& store, const Args& args);

// As of ZRANGE with its words read; `most` below 0: all.
DataResult range_by_lex(DataStore& store, const std::string& key, const std::string& from,
                        const std::string& to, bool backwards, std::int64_t skip,
                        std::int64_t most);

}  // namespace capstan::data
