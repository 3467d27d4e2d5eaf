// Runs a Redis command through the HTTP API, whose `command` operation takes the internal syntax.
//
// The plans of the Redis protocol (net/resp/resp_commands.h) build the request and the reply, so
// both protocols accept the same arguments and give the same result.
#pragma once

#include <expected>
#include <functional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan::node {

struct RedisTranslation {
  TxnRequest request;
  // Null if the request has one response, which is the result.
  std::move_only_function<DataResult(TxnResult&)> result = {};
};

// Whether the command blocks, or uses the state of a connection or of its node.
bool needs_redis_connection(const std::vector<std::string>& words);

// `words` starts with a name in lower case. An unknown command stays unchanged, for the server to
// judge. `on_publish` reports each message of a script, because HTTP cannot deliver it.
std::expected<RedisTranslation, DataError> translate_redis(const std::vector<std::string>& words,
                                                           const std::function<void()>& on_publish);

}  // namespace capstan::node
