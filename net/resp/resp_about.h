// What Redis's clients ask about the server itself before, and while, they use it.
#pragma once

#include "core/api/reply.h"
#include "net/resp/resp_commands.h"
#include "net/resp/resp_text.h"
#include "net/service/session.h"

namespace capstan::net {

void say_hello(RespWriter& out);
void say_info(RespWriter& out, const StatusResult& status, const DoorContext& context);
// COMMAND [COUNT | DOCS]
void say_commands(RespWriter& out, const RespArgs& args);
// CONFIG GET pattern ...: what redis-benchmark and monitoring look for. Nothing can be set: the
// options are those of serve.
void say_config(RespWriter& out, const RespArgs& args);

}  // namespace capstan::net
