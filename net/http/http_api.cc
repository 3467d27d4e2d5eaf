#include "net/http/http_api.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "engine/request_traits.h"
#include "net/http/http_relay.h"
#include "net/http/http_replies.h"
#include "net/http/json_api.h"
#include "net/http/json_reply_limit.h"

namespace capstan::net {

namespace {

void submit_api_request(DoorContext& context, Request request, HttpAnswer answer) {
  const bool writes = is_write(request.body);
  const bool is_ledger = std::holds_alternative<BooksRequest>(request.body);
  const ReadyNote note;
  request.more_ready = note.giver();
  request.wants_token = true;
  auto encode = [writes, is_ledger, limit = context.options.reply_bytes_max, note,
                 &handler = context.handler](Reply& reply) {
    limit_json_reply(reply, writes, JsonBytes::kTextIfUtf8, limit);
    HttpReply out{.status = http_status_of(reply.outcome, reply.reason),
                  .headers = capstan_headers(reply, writes, handler)};
    if (reply.range == nullptr) {
      out.body = encode_api_reply(reply, handler);
    } else if (is_ledger) {
      std::string head = encode_api_reply(reply, handler);
      head.back() = ',';
      out.stream = stream_lists(note, std::move(reply.range), head + R"("type":"books")");
    } else {
      out.stream =
          stream_range(note, std::move(reply.range),
                       {range_head_api(reply, handler), true, range_row_api, range_tail_api});
    }
    return out;
  };
  Answer on_reply = [jobs = &context.reply_jobs, gate = request.caller.gate,
                     encode = std::move(encode), answer = std::move(answer)](Reply reply) mutable {
    answer_with(jobs, gate, std::move(reply), std::move(encode), std::move(answer));
  };
  context.handler.handle(std::move(request), std::move(on_reply));
}

}  // namespace

void serve_operation(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  Result<Request> decoded = decode_api_request(request.body);
  if (!decoded) return answer(api_error(Reason::kInvalid, decoded.error().context));
  decoded->caller = std::move(request.caller);
  if (!decoded->epoch) decoded->epoch = *request.epoch;
  if (decoded->after.empty()) decoded->after = std::move(request.after);
  decoded->consistency = decoded->consistency.or_else(*request.consistency);
  if (decoded->request_id.empty()) decoded->request_id = std::move(request.request_id);
  submit_api_request(context, std::move(*decoded), std::move(answer));
}

void serve_lab(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  Result<LabCommand> command = decode_api_lab(request.body);
  if (!command) return answer(api_error(Reason::kInvalid, command.error().context));
  context.admin.lab(std::move(*command), [answer =
                                              std::move(answer)](const LabReply& reply) mutable {
    answer({.status = http_status_of(reply.outcome, reply.reason), .body = encode_api_lab(reply)});
  });
}

void serve_query(DoorContext& context, HttpRequest&& http, HttpAnswer&& answer) {
  const auto query = std::ranges::find(api_queries(), http.path, &ApiQuery::path);
  CAPSTAN_ASSERT(query != api_queries().end());
  Request request;
  request.body = query->parse(http);
  request.caller = std::move(http.caller);
  request.consistency = *http.consistency;
  request.epoch = {http.number("epoch").value_or(http.epoch->value)};
  submit_api_request(context, std::move(request), std::move(answer));
}

void serve_heal_report(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  context.admin.heal_report(relay_token(context.handler, request.caller),
                            {request.number("epoch").value_or(0)},
                            [answer = std::move(answer)](int status, std::string body) mutable {
                              answer({.status = status, .body = std::move(body)});
                            });
}

}  // namespace capstan::net
