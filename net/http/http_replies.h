// Error replies, headers and streamed ranges for the handlers of /api/v1 and /v3.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "core/api/range_stream.h"
#include "net/service/handler.h"
#include "net/service/http_message.h"
#include "net/service/ready_note.h"
#include "net/service/reasons.h"

namespace capstan::net {

// Without a `status`, the reason determines it.
HttpReply api_error(Reason reason, const std::string& detail, int status = 0);
HttpReply gateway_error(GrpcCode code, std::string_view message);
HttpReply gateway_error(const Reply& reply);

std::string capstan_headers(const Reply& reply, bool writes, const Handler& handler);

// A range is written as the head, the field "kvs" with one row per key, and the tail.
struct RangeFormat {
  std::string head;
  bool writes_empty_list;  // otherwise a range without keys omits "kvs"
  std::string (*row)(KeyValue& kv);
  std::string (*tail)(bool more, std::int64_t count);
};
std::unique_ptr<HttpStream> stream_range(ReadyNote note, std::shared_ptr<RangeStream> range,
                                         RangeFormat format);
// Completes the JSON object `head` with arrays of strings. A row with a key begins the array of
// that name. The value of any other row is an element.
std::unique_ptr<HttpStream> stream_lists(ReadyNote note, std::shared_ptr<RangeStream> rows,
                                         std::string head);

}  // namespace capstan::net
