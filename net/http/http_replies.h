// Error replies, headers and streamed ranges for the handlers of /api/v1 and /v3.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "core/api/range_stream.h"
#include "net/service/handler.h"
#include "net/service/http_message.h"
#include "net/service/ready_note.h"
#include "net/service/reasons.h"
#include "net/service/reply_jobs.h"

namespace capstan::net {

// Without a `status`, the reason determines it.
HttpReply api_error(Reason reason, const std::string& detail, int status = 0);
HttpReply gateway_error(GrpcCode code, std::string_view message);
HttpReply gateway_error(const Reply& reply);

std::string capstan_headers(const Reply& reply, bool writes, const Handler& handler);

// Answers with `encode(reply)`, which runs in slices for a long reply. `gate` is that of the
// request. `jobs` is used only while the connection is open.
template <class Encode>
void answer_with(ReplyJobs* jobs, const std::shared_ptr<ReplyGate>& gate, Reply&& reply,
                 Encode encode, HttpAnswer&& answer) {
  auto account =
      is_long_reply(reply.body) ? std::dynamic_pointer_cast<ClientAccount>(gate) : nullptr;
  if (account == nullptr) return answer(encode(reply));
  if (account->closed()) return;
  jobs->add(std::move(account), std::move(reply),
            [encode = std::move(encode), answer = std::move(answer)](Reply& full) mutable {
              return [out = encode(full), answer = std::move(answer)](Reply&) mutable {
                answer(std::move(out));
              };
            });
}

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
