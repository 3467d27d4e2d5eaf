// Runs Redis scripts for the engines (engine/script_host.h). It does no I/O and reads no clock.
#pragma once

#include "core/util/result.h"
#include "engine/script_host.h"

namespace capstan::net::script {

// Acquires the memory in which this thread runs logged scripts. Call it before applying a log.
Status reserve_interpreter();

// The result is a list: the reply in RESP, and then the channel and payload of each message.
// It is an error only if the script has failed without an effect. As in Redis, the writes before
// a Lua error stay. A limit aborts the host instead.
DataResult interpret(const ScriptCall& call, ScriptHost& host);

// The Redis error for a script that cannot run.
std::optional<std::string> compile_error(ByteView source);

}  // namespace capstan::net::script
