// Translates the stream commands into data commands (datatypes/stream/commands.h), and their
// results into replies. A plan does not block, as inside MULTI and scripts.
#pragma once

#include <span>

#include "net/resp/resp_data.h"
#include "net/resp/resp_pops.h"

namespace capstan::net {

std::span<const RespCommand> stream_commands();

// XINFO and XPENDING. The data command ends with this node's time.
Planned plan_stream_report(const RespArgs& args);
std::string report_time(Micros unix_time);
// XREAD and XREADGROUP.
Planned plan_stream_read(const RespArgs& args);
std::expected<PopCommand, std::string> parse_stream_read(const RespArgs& args);
void write_stream_read(RespWriter& out, const DataResult& result);

}  // namespace capstan::net
