// JSON.GET key [INDENT text] [NEWLINE text] [SPACE text] [path ...]. The data command returns
// compact JSON, and the plan formats it.
#pragma once

#include "net/resp/resp_database.h"

namespace capstan::net {

Planned plan_json_get(const RespArgs& args, Database database);

}  // namespace capstan::net
