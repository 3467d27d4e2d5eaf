// What an engine needs from its node to run a script (engine/script_host.h).
#pragma once

#include <functional>
#include <optional>

#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan {

struct ScriptCall;
class ScriptHost;

using ScriptInterpreter = DataResult (*)(const ScriptCall& call, ScriptHost& host);
// Checks one command against the permissions of the script's caller.
using ScriptAccess = std::function<std::optional<Refusal>(const RequestBody& command)>;

struct ScriptEnvironment {
  ScriptInterpreter interpret = nullptr;
  std::function<const KeyspaceRules&()> rules = {};
  ScriptAccess denied = {};
};

}  // namespace capstan
