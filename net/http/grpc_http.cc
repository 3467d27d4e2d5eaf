// Serves the HTTP routes on the streams of an HTTP/2 connection that are not gRPC calls.
#include <algorithm>
#include <cstring>
#include <utility>

#include "core/util/ascii.h"
#include "net/grpc/grpc_session.h"
#include "net/http/http_routes.h"

namespace capstan::net {

namespace {

using Http2Fields = std::vector<std::pair<std::string, std::string>>;

Http2Fields http2_fields(const HttpReply& reply) {
  Http2Fields fields;
  fields.emplace_back(":status", std::to_string(reply.status));
  fields.emplace_back("content-type", reply.content_type);
  if (!reply.stream) fields.emplace_back("content-length", std::to_string(reply.body.size()));
  for (std::string_view rest = reply.headers; !rest.empty();) {
    const std::string_view line = rest.substr(0, rest.find("\r\n"));
    const std::size_t colon = line.find(": ");
    fields.emplace_back(ascii_lower(line.substr(0, colon)), line.substr(colon + 2));
    rest.remove_prefix(line.size() + 2);
  }
  return fields;
}

}  // namespace

void GrpcSession::open_http(Call& call) {
  ++context().counts.http_requests;
  const HttpRequest& request = call.http->request;
  if (arriving_.malformed())
    return reject_http(call, 400, "a header contains an invalid character");
  if (request.path.size() + request.query.size() > kHttpTargetBytesMax) {
    return reject_http(call, 414, http_limit_text("URL", kHttpTargetBytesMax));
  }
  calls_.set_deadline(call, context().now + context().options.http_request_timeout);
}

void GrpcSession::take_http_data(Call& call, ByteView bytes) {
  std::string& body = call.http->request.body;
  const std::size_t body_max = http_body_bytes_max(context().options.request_bytes_max);
  if (body.size() + bytes.size() > body_max) {
    return reject_http(call, 413, http_limit_text("body", body_max));
  }
  if (!take_input(bytes.size())) return reject_http(call, 503, "too many requests");
  call.budget += bytes.size();
  body.append(bytes);
}

void GrpcSession::dispatch_http(Call& call) {
  give_back(call);
  call.handled = true;
  call.deadline = 0;
  HttpRequest request = std::exchange(call.http->request, {});
  request.arrival = arrival();
  request.caller = caller(std::move(request.caller.token));
  const auto charge = account().begin_request(request.body.size(), request.method == "POST");
  route_http(context(), std::move(request),
             [weak = weak_from_this(), stream = call.stream, charge](HttpReply reply) {
               const auto self = weak.lock();
               if (!self) return;
               self->account().end_request(charge, reply.body.size());
               Call* open = self->call_of(stream);
               if (open != nullptr) self->answer_http(*open, std::move(reply));
             });
}

void GrpcSession::reject_http(Call& call, int status, const std::string& why) {
  give_back(call);
  std::exchange(call.http->request, {});  // an assignment would keep the memory of the body
  answer_http(call, text_reply(status, why + '\n'));
}

void GrpcSession::answer_http(Call& call, HttpReply reply) {
  if (call.answered || broken_) return;
  HttpExchange& http = *call.http;
  const auto ready = [weak = weak_from_this(), stream = call.stream] {
    if (const auto self = weak.lock()) self->wake_http(stream);
  };
  if (reply.later) {
    http.later = std::move(reply.later);
    http.later->on_ready(ready);
    return wake_http(call.stream);
  }
  Http2Fields fields = http2_fields(reply);
  std::vector<nghttp2_nv> headers;
  headers.reserve(fields.size());
  for (auto& [name, value] : fields) {
    headers.push_back({reinterpret_cast<std::uint8_t*>(name.data()),
                       reinterpret_cast<std::uint8_t*>(value.data()), name.size(), value.size(),
                       NGHTTP2_NV_FLAG_NONE});
  }
  if (!http.head) {
    call.out = std::move(reply.body);
    http.stream = std::move(reply.stream);
    if (http.stream) http.stream->on_ready(ready);
  }
  call.answered = true;
  hold_output(call.out);
  nghttp2_data_provider provider{};
  provider.source.ptr = &call;
  provider.read_callback = read_http;
  nghttp2_submit_response(h2_, call.stream, headers.data(), headers.size(),
                          http.head ? nullptr : &provider);
  wake();
}

void GrpcSession::wake_http(std::int32_t stream) {
  const Call* call = call_of(stream);
  if (call == nullptr || !call->http) return;
  if (!std::exchange(call->http->woken, true)) woken_http_.push_back(stream);
  wake();
}

void GrpcSession::resume_http() {
  for (const std::int32_t stream : std::exchange(woken_http_, {})) {
    Call* call = call_of(stream);
    if (call == nullptr || broken_) continue;
    HttpExchange& http = *call->http;
    http.woken = false;
    if (!http.later) {
      nghttp2_session_resume_data(h2_, stream);
    } else if (std::optional<HttpReply> reply = http.later->take()) {
      http.later.reset();
      answer_http(*call, std::move(*reply));
    }
  }
}

void GrpcSession::stop_http(Call& call) {
  if (call.http->stream) call.http->stream->stop();
  if (call.http->later) call.http->later->stop();
  wake_http(call.stream);
}

ssize_t GrpcSession::read_http(nghttp2_session*, std::int32_t, std::uint8_t* to, std::size_t room,
                               std::uint32_t* flags, nghttp2_data_source* source, void* self) {
  Call& call = *static_cast<Call*>(source->ptr);
  auto& session = *static_cast<GrpcSession*>(self);
  std::unique_ptr<HttpStream>& body = call.http->stream;
  while (call.out.empty() && body) {
    if (!session.calls_.admit_message(call)) return NGHTTP2_ERR_DEFERRED;
    std::optional<std::string> piece = body->next();
    if (body->broken()) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;  // resets the stream
    if (!piece && !body->ended()) return NGHTTP2_ERR_DEFERRED;
    if (piece) call.out = std::move(*piece);
    session.hold_output(call.out);
    if (body->ended()) body.reset();
  }
  const std::size_t bytes = session.copy_output(call, to, room);
  if (call.out.empty() && !body) *flags |= NGHTTP2_DATA_FLAG_EOF;
  return static_cast<ssize_t>(bytes);
}

}  // namespace capstan::net
