// Redis's commands that draw from a set, or name several: what clients may put in many forms, the
// store has in one (datatypes/data_random.h, datatypes/data_joins.h, datatypes/data_json.h).
#pragma once

#include "net/resp/resp_data.h"

namespace capstan::net {

// SPOP, SRANDMEMBER, HRANDFIELD, ZRANDMEMBER
Planned plan_random(const RespArgs& args);
// SINTERCARD, ZINTERCARD numkeys key... [LIMIT limit]
Planned plan_card(const RespArgs& args);
// ZUNION, ZINTER, ZDIFF numkeys key... [WEIGHTS weight...] [AGGREGATE SUM|MIN|MAX] [WITHSCORES]
// ZUNIONSTORE, ZINTERSTORE, ZDIFFSTORE to numkeys key... [WEIGHTS ...] [AGGREGATE ...]
Planned plan_join(const RespArgs& args);
// JSON.MGET key... path
Planned plan_documents(const RespArgs& args);

}  // namespace capstan::net
