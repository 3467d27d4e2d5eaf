#include "net/http/http_api.h"

#include <algorithm>
#include <utility>

#include "engine/request_traits.h"
#include "net/http/http_relay.h"
#include "net/http/http_replies.h"
#include "net/http/json_api.h"
#include "net/http/json_reply_limit.h"

namespace capstan::net {

namespace {

void submit_api_request(DoorContext& context, Request request, HttpAnswer answer) {
  const bool writes = is_write(request.body);
  const ReadyNote note;
  request.more_ready = note.giver();
  context.handler.handle(std::move(request), [writes, limit = context.options.reply_bytes_max, note,
                                              &handler = context.handler,
                                              answer = std::move(answer)](Reply reply) mutable {
    limit_json_reply(reply, writes, JsonBytes::kTextIfUtf8, limit);
    HttpReply out{.status = http_status_of(reply.outcome, reply.reason),
                  .headers = capstan_headers(reply, writes, handler)};
    if (reply.range == nullptr) {
      out.body = encode_api_reply(reply, handler);
    } else {
      out.stream =
          stream_range(note, std::move(reply.range),
                       {range_head_api(reply, handler), true, range_row_api, range_tail_api});
    }
    answer(std::move(out));
  });
}

void submit_api_query(DoorContext& context, RequestBody body, const HttpRequest& http,
                      HttpAnswer answer) {
  Request request;
  request.body = std::move(body);
  request.caller = http.caller;
  request.epoch = {http.number("epoch", http.epoch->value)};
  submit_api_request(context, std::move(request), std::move(answer));
}

}  // namespace

void serve_operation(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  Result<Request> decoded = decode_api_request(request.body);
  if (!decoded) return answer(api_error(Reason::kInvalid, decoded.error().context));
  decoded->caller = std::move(request.caller);
  if (!decoded->epoch) decoded->epoch = *request.epoch;
  decoded->after = std::move(request.after);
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

void serve_status(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  submit_api_query(context, StatusRequest{}, request, std::move(answer));
}

void serve_members(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  submit_api_query(context, MembersRequest{}, request, std::move(answer));
}

void serve_ledger(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  submit_api_query(context, BooksRequest{}, request, std::move(answer));
}

void serve_session(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  constexpr std::uint64_t kMost = 1'000'000'000;
  const auto number = [&](std::string_view name) {
    return static_cast<int>(std::min(request.number(name, 0), kMost));
  };
  const bool bounded = !request.parameter("max_age_ms").value_or("").empty();
  const SessionRequest body{.after = std::string(request.parameter("after").value_or("")),
                            .replicas = number("replicas"),
                            .age = bounded ? number("max_age_ms") * kMillisecond : -1,
                            .wait = number("wait_ms") * kMillisecond};
  submit_api_query(context, body, request, std::move(answer));
}

void serve_conflicts(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const ConflictsRequest body{.after = request.number("after", 0),
                              .limit = request.number("limit", 1000)};
  submit_api_query(context, body, request, std::move(answer));
}

void serve_heal_report(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  context.admin.heal_report(relay_token(context.handler, request.caller),
                            {request.number("epoch", 0)},
                            [answer = std::move(answer)](int status, std::string body) mutable {
                              answer({.status = status, .body = std::move(body)});
                            });
}

}  // namespace capstan::net
