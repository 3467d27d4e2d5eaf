// Redis's clients ask how far their writes have come, take along what they have seen
// (SessionRequest), and want to know why a key is as it is.
#pragma once

#include <expected>
#include <functional>
#include <string>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "net/resp/resp_commands.h"

namespace capstan::net {

struct RespQuestion {
  RequestBody body;
  std::move_only_function<void(RespWriter&, Reply&)> say;
};

// WAIT replicas ms: how many other nodes have all that was written at this one. `most`: no more
// nodes, this one included, are known to have what the connection wrote in CP mode.
std::expected<RespQuestion, std::string> ask_to_wait(const RespArgs& args, int most);
// CAPSTAN TOKEN, CAPSTAN AFTER token [ms], CAPSTAN MAXAGE ms [ms].
std::expected<RespQuestion, std::string> ask_of_session(const RespArgs& args);
// CAPSTAN KEYSPACE key: the rule it falls under.
std::expected<RespQuestion, std::string> ask_for_keyspace(const RespArgs& args,
                                                          bool decides_locally);
// CAPSTAN EXPLAIN key: what this node holds of it, and which of its writes have lost.
std::expected<RespQuestion, std::string> ask_to_explain(const RespArgs& args);

}  // namespace capstan::net
