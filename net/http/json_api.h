// The JSON of /api/v1, both ways: the door decodes requests and encodes replies, the command line
// and the lab do the reverse with the same code.
//
//   POST /api/v1/kv          {"op":"put","key":K,"value":V,...}           one request, as below
//   GET  /api/v1/status      GET /api/v1/members      GET /api/v1/books
//   GET  /api/v1/conflicts?after=N&limit=N          GET /api/v1/heal-report
//        each also with epoch=N: of that keyspace
//   POST /api/v1/lab         {"op":"drop","drops":[{"peer":"n2","in":true,"out":true}],
//                             "for_micros":N} | {"op":"heal"} | {"op":"show"}, and beside it
//                            [token]
//
// Requests of /api/v1/kv; fields in brackets may be left out:
//
//   {"op":"put", "key":K, "value":V, [lease, prev_kv, ignore_value, ignore_lease]}
//   {"op":"get", "key":K, [end:K | prefix:true, limit, revision, order:"ascend"|"descend",
//        sort:"key"|"version"|"create"|"mod"|"value", serializable, keys_only, count_only,
//        min_mod_revision, max_mod_revision, min_create_revision, max_create_revision]}
//   {"op":"delete", "key":K, [end:K | prefix:true, prev_kv]}
//   {"op":"compact", "revision":N, [physical]}    {"op":"hash", [revision]}
//   {"op":"lease_grant", "ttl":SECONDS, [lease]}  {"op":"lease_revoke", "lease":L}
//   {"op":"lease_keep_alive", "lease":L}          {"op":"lease_time_to_live", "lease":L, [keys]}
//   {"op":"leases"}    {"op":"move_leader", "target":MEMBER}    {"op":"defragment"}
//   {"op":"alarm", "action":"list"|"raise"|"clear", [member:MEMBER, alarm:"NOSPACE"|"CORRUPT"]}
//   {"op":"keyspaces"}    {"op":"keyspace_create"|"keyspace_switch", "prefix":K, "mode":"cp"|"ap",
//        [merge, types, durability, siblings, without:[MEMBER]]}
//   {"op":"keyspace_obstacles", "prefix":K, "mode":"cp"|"ap", [siblings, without, from:K]}
//   {"op":"keyspace_drop"|"keyspace_certificates"|"keyspace_orphans"|"keyspace_merge_orphans"|
//        "keyspace_drop_orphans", "prefix":K}
//   {"op":"explain", "key":K}    {"op":"episodes"}
//   {"op":"fates", "writes":[{"node":NODE, "incarnation":N, "after":N, "upto":N}]}
//   {"op":"txn", [compare:[{"key":K, [end], "target":"version"|"create"|"mod"|"value"|"lease",
//        "result":"="|"!="|"<"|">", "number":N | "value":V | "lease":L}], success:[op...],
//        failure:[op...], in_order]}                 among op..., where in_order is true, also
//   {"op":"command", "args":["incrby", K, "3"]}      of Redis, on numbers and collections
//   and beside any of them [request_id, timeout_micros, epoch]
//
// K and V are JSON strings where the bytes are valid UTF-8, else {"base64":".."}. Ids of clusters,
// members, nodes and leases (L) are strings of hex digits; everything else is a plain number. An
// unknown field is an error: a misspelt "serialisable" must not turn into a linearizable read in
// silence.
//
// Every reply: {"v":1,"outcome":"ok", ...}; tests/net/http/json_api_test.cc has one of each, to the
// letter.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/result.h"
#include "core/util/types.h"
#include "net/service/handler.h"

namespace capstan::net {

// ---- The server's half --------------------------------------------------------------------------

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
