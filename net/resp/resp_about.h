// What Redis's clients ask about the server itself before, and while, they use it.
#pragma once

#include <string>
#include <vector>

#include "core/api/reply.h"
#include "net/resp/resp_commands.h"
#include "net/resp/resp_notify_mask.h"
#include "net/resp/resp_text.h"
#include "net/service/session.h"

namespace capstan::net {

void say_hello(RespWriter& out, std::int64_t client_id, const DoorContext& context);
// SLOWLOG and LATENCY answer as Redis does when both logs are disabled, which CONFIG GET reports.
void say_slowlog(RespWriter& out, const RespArgs& args);
void say_latency(RespWriter& out, const RespArgs& args);
// COMMAND [COUNT | DOCS]
void say_commands(RespWriter& out, const RespArgs& args);
// CONFIG GET pattern ...: what redis-benchmark and monitoring look for.
void say_config(RespWriter& out, const RespArgs& args, NotifyMask mask,
                const KeyspaceOptions& keyspace);

}  // namespace capstan::net
