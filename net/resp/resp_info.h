// The reply of INFO. Each field has the name and the unit of Redis's, and a value that this node
// has measured. A field without such a value is absent.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "net/resp/resp_database.h"
#include "net/service/session.h"

namespace capstan::net {

inline constexpr std::string_view kRedisVersion = "7.0.15";  // whose texts and shapes these are

// The memory limit is that of the keyspace of `selected`.
void say_info(RespWriter& out, const std::vector<std::string>& sections, const StatusResult& status,
              const DoorContext& context, Database selected);

}  // namespace capstan::net
