// Redis's commands that are carried out where the rows are (datatypes/data_command.h): how they are
// asked for, and what the client is told.
#pragma once

#include <string>

#include "datatypes/data_command.h"
#include "net/resp/resp_commands.h"

namespace capstan::net {

// `args` under another name: the command's own.
RespPlan data_plan(std::string name, const RespArgs& args);

void write_result(RespWriter& out, const DataResult& result, const DataCommand& command);

Planned plan_flag(const RespArgs& args);  // FLAG.GET
Planned plan_zpop(const RespArgs& args);  // ZPOPMIN and ZPOPMAX

void begin_array(RespWriter& out, std::size_t items, DataCommand::Shape shape);

}  // namespace capstan::net
