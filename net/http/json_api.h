// The JSON of /api/v1. The server decodes requests and encodes replies. The command line and the
// lab do the reverse with the same field lists, which are in net/http/json_fields.h.
//
//   POST /api/v1/kv    {"op":"put","key":"a","value":"1"}, and with every op optionally
//                      "request_id", "timeout_micros", "epoch", "consistency" and "after"
//   GET  /api/v1/...   the routes of api_queries(), optionally with ?epoch=N for one keyspace
//   POST /api/v1/lab   {"op":"drop","drops":[{"peer":"n2","in":true,"out":true}],"for_micros":N}
//   every reply        {"v":1,"outcome":"ok", ...}
//
// Keys and values are JSON strings if the bytes are valid UTF-8, otherwise {"base64":".."}. IDs of
// clusters, members, nodes and leases are strings of hex digits. An unknown field in a request is
// an error, so that a misspelt "serialisable" does not silently become a linearizable read.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/result.h"
#include "core/util/types.h"
#include "net/service/handler.h"

namespace capstan::net {

enum class RouteAccess : std::uint8_t;  // net/http/http_routes.h
struct HttpRequest;

// ---- The server's half --------------------------------------------------------------------------

// The GET route of a request type.
struct ApiQuery {
  std::string_view path;
  RouteAccess access;
  RequestBody (*parse)(const HttpRequest& http);
};
const std::vector<ApiQuery>& api_queries();

// Every `op` of /api/v1/kv. The decoder rejects all others.
const std::vector<std::string_view>& api_operations();

// The text must have passed check_json_limits().
// errors  kMalformed  not JSON;  kInvalid  JSON that asks for nothing sensible. Both with a
// sentence.
Result<Request> decode_api_request(ByteView json);
Result<LabCommand> decode_api_lab(ByteView json);
std::string encode_api_reply(const Reply& reply, const Handler& handler);
std::string encode_api_lab(const LabReply& reply);
// The reply to a range in parts, for one too long to be held: a head, a row for each key, a
// tail.
std::string range_head_api(const Reply& reply, const Handler& handler);
std::string range_row_api(KeyValue& kv);
std::string range_tail_api(bool more, std::int64_t count);

// ---- The client's half --------------------------------------------------------------------------

// Throws nlohmann::json::type_error if a name, password or address is not valid UTF-8.
std::string encode_api_request(const Request& request);
std::string encode_api_lab_command(const LabCommand& command);
// What several nodes have said, as the answer of one.
std::string encode_api_summary(const ReplyBody& body);

struct ApiReply {
  Reply reply;           // write_id is left empty: the number of a disk does not travel,
  std::string write_id;  // its name does
};
// errors  kMalformed  what came is not such a reply
Result<ApiReply> decode_api_reply(ByteView json);
Result<LabReply> decode_api_lab_reply(ByteView json);

}  // namespace capstan::net
