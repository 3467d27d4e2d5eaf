#include "net/grpc/grpc_server.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "core/util/check.h"
#include "datatypes/request_budget.h"
#include "engine/request_traits.h"
#include "net/grpc/grpc_gzip.h"
#include "net/grpc/grpc_health.h"
#include "net/grpc/grpc_keep_alive.h"
#include "net/grpc/grpc_messages.h"
#include "net/grpc/grpc_range.h"
#include "net/grpc/grpc_service.h"
#include "net/grpc/grpc_session.h"
#include "net/grpc/grpc_text.h"
#include "net/grpc/grpc_watch.h"
#include "net/service/absent.h"
#include "net/service/etcd_access.h"
#include "net/service/http_origin.h"
#include "net/service/reasons.h"
#include "net/service/reply_text.h"

namespace capstan::net {

namespace {

constexpr std::size_t kWaitingInputBytes = std::size_t{4} << 20;
constexpr std::uint32_t kStreamWindowBytes = 1024 * 1024;
// What a connection may have under way to us: more would only lie in buffers, until its sender has
// given up and cannot know whether it was read.
constexpr std::int32_t kConnectionWindowBytes = 256 * 1024;
constexpr std::uint32_t kHeaderListBytesMax = kHttpHeaderBytesMax;
constexpr std::size_t kRepliesReserved = 64;
constexpr int kEarlyPingsMax = 2;  // as in gRPC's keepalive design (gRFC A8)
// Cancelling is a normal end of a call; thousands a second are an attack (CVE-2023-44487).
constexpr std::uint64_t kResetsBurst = 4096;
constexpr std::uint64_t kResetsPerSecond = 1000;

// Eight bytes, so that an Answer can store it with a weak pointer and without an allocation.
struct PendingCall {
  std::uint32_t stream : 31;
  bool returns_data : 1;
  std::uint32_t charged_bytes;
};

}  // namespace

GrpcSession::GrpcSession(DoorContext& context, std::function<void()> wake)
    : Session(context, std::move(wake)), last_heard_(this->context().now) {
  account().set_output_window(
      kClientWriteQueueBytesMax);  // one unread stream must not block others
  nghttp2_option* option = nullptr;
  CAPSTAN_ASSERT(nghttp2_option_new(&option) == 0);
  nghttp2_option_set_stream_reset_rate_limit(option, kResetsBurst, kResetsPerSecond);
  nghttp2_option_set_no_closed_streams(option, 1);
  // etcdctl's `endpoint status` and `endpoint health` send the endpoint as it was typed for
  // :authority, "http://localhost:2379", which nghttp2 would reset. What of HTTP matters for a gRPC
  // call is looked at in headers_done().
  nghttp2_option_set_no_http_messaging(option, 1);
  CAPSTAN_ASSERT(nghttp2_session_server_new2(&h2_, callbacks(), this, option) == 0);
  nghttp2_option_del(option);
  // Clients wait for our SETTINGS before they call the connection ready: they go out at once.
  const nghttp2_settings_entry settings[] = {
      {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, context.options.grpc.streams_max},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindowBytes},
      {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, kHeaderListBytesMax},
  };
  CAPSTAN_ASSERT(nghttp2_submit_settings(h2_, NGHTTP2_FLAG_NONE, settings, std::size(settings)) ==
                 0);
  CAPSTAN_ASSERT(nghttp2_session_set_local_window_size(h2_, NGHTTP2_FLAG_NONE, 0,
                                                       kConnectionWindowBytes) == 0);
}

GrpcSession::~GrpcSession() {
  for (Call* call : calls_.live()) count_end(*call, GrpcCode::kCanceled);
  nghttp2_session_del(h2_);
}

nghttp2_session_callbacks* GrpcSession::callbacks() {
  static nghttp2_session_callbacks* const shared = [] {
    nghttp2_session_callbacks* made = nullptr;
    CAPSTAN_ASSERT(nghttp2_session_callbacks_new(&made) == 0);
    nghttp2_session_callbacks_set_on_begin_headers_callback(made, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(made, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(made, on_frame);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(made, on_data);
    nghttp2_session_callbacks_set_on_frame_send_callback(made, on_frame_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(made, on_stream_close);
    return made;
  }();
  return shared;
}

// ---- Bytes --------------------------------------------------------------------------------------

void GrpcSession::receive(ByteView bytes) {
  if (broken_) return;
  last_heard_ = context().now;
  ping_sent_ = false;
  const ssize_t taken = nghttp2_session_mem_recv(
      h2_, reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size());
  // Most violations are answered by nghttp2 with a GOAWAY of its own; what remains is beyond words.
  if (taken < 0) {
    broken_ = true;
    ++context().counts.protocol_errors;
  }
  wake();
}

void GrpcSession::produce(std::string& out, std::size_t room) {
  resume_admitted();
  if (!woken_http_.empty()) resume_http();
  const std::size_t end = out.size() + room;
  // The estimate allows for the frame headers of small replies.
  out.reserve(out.size() + std::min(room, output_bytes() + output_bytes() / 4));
  // If the replies compete for room or for the window, nghttp2 needs all of them to be fair.
  const auto window = std::max(nghttp2_session_get_remote_window_size(h2_), 0);
  const bool compete = nghttp2_session_want_write(h2_) != 0 ||
                       output_bytes() > std::min(room, static_cast<std::size_t>(window));
  for (const auto& [stream, metadata] : std::exchange(unsubmitted_, {})) {
    if (Call* call = call_of(stream)) submit_reply(*call, metadata, read_response);
    if (!compete) send_frames(out, end);
  }
  send_frames(out, end);
}

void GrpcSession::send_frames(std::string& out, std::size_t end) {
  while (out.size() < end) {
    const std::uint8_t* data = nullptr;
    const ssize_t bytes = nghttp2_session_mem_send(h2_, &data);
    if (bytes < 0) broken_ = true;
    if (bytes <= 0) return;
    out.append(reinterpret_cast<const char*>(data), static_cast<std::size_t>(bytes));
  }
}

bool GrpcSession::finished() const {
  if (broken_) return true;
  if (nghttp2_session_want_write(h2_) != 0) return false;
  return nghttp2_session_want_read(h2_) == 0 || (shutting_ && calls_.live().empty());
}

void GrpcSession::shut() {
  if (shutting_ || broken_) return;
  shutting_ = true;
  // Streams above the last one we saw were never looked at: clients may repeat them elsewhere.
  nghttp2_submit_goaway(h2_, NGHTTP2_FLAG_NONE, nghttp2_session_get_last_proc_stream_id(h2_),
                        NGHTTP2_NO_ERROR, nullptr, 0);
  for (Call* call : calls_.live()) {
    if (call->http) stop_http(*call);
    if (call->talk) end_talk(*call, end_of(Refusal{Reason::kShuttingDown, ""}));
  }
  wake();
}

// A client that vanished without a word would hold its place for ever: after a while of silence it
// is asked for a sign of life.
void GrpcSession::watch_silence() {
  const Micros silence = context().now - last_heard_;
  const GrpcOptions& grpc = context().options.grpc;
  if (grpc.ping_interval == 0 || grpc.ping_timeout == 0 || silence < grpc.ping_interval) return;
  if (!ping_sent_) {
    ping_sent_ = true;
    nghttp2_submit_ping(h2_, NGHTTP2_FLAG_NONE, nullptr);
    wake();
  } else if (silence - grpc.ping_interval > grpc.ping_timeout) {
    broken_ = true;
    wake();
  }
}

void GrpcSession::count_ping() {
  const Micros minimum = context().options.grpc.client_ping_interval_min;
  const std::optional<Micros> last = std::exchange(last_ping_, context().now);
  if (!last || context().now - *last >= minimum || ++early_pings_ != kEarlyPingsMax + 1) return;
  constexpr std::string_view kReason = "too_many_pings";  // clients then double their interval
  nghttp2_submit_goaway(h2_, NGHTTP2_FLAG_NONE, nghttp2_session_get_last_proc_stream_id(h2_),
                        NGHTTP2_ENHANCE_YOUR_CALM,
                        reinterpret_cast<const std::uint8_t*>(kReason.data()), kReason.size());
}

void GrpcSession::tick() {
  watch_silence();
  if (calls_.live().empty() && context().now - last_heard_ >= kSecond) {
    calls_.free_spares();
  }
  if (watches_health_) ask_for_health();
  if (calls_.each_expired(context().now, [this](Call& call) { expire(call); })) wake();
}

void GrpcSession::expire(Call& call) {
  constexpr const char* kText = "context deadline exceeded";
  if (call.http) return reject_http(call, 408, "timed out reading the request");
  if (call.talk) return end_talk(call, {GrpcCode::kDeadlineExceeded, kText, Reason::kTimeout});
  // The handler's answer may still come; nobody will be there to hear it.
  Reply late = refused(Reason::kTimeout, {});
  if (call.handled && call.writes) late.outcome = Outcome::kUnknown;
  refuse(call, GrpcCode::kDeadlineExceeded, kText, late);
}

// ---- Memory budget ------------------------------------------------------------------------------

// A call keeps some of its headers. The stream limit alone bounds small ones.
bool GrpcSession::charge_headers(Call& call) {
  constexpr std::size_t kUnchargedBytes = 1024;
  if (arriving_.bytes() <= kUnchargedBytes) return true;
  if (arriving_.bytes() <= kHttpHeaderBytesMax && take_input(arriving_.bytes())) {
    call.header_budget = arriving_.bytes();
    return true;
  }
  std::string().swap(call.token);
  std::string().swap(call.after);
  return false;
}

// Refusing single calls is better than the budget closing the whole connection.
bool GrpcSession::take_input(std::size_t bytes) {
  const std::size_t held = account().usage()[MemoryUse::kInput];
  return held + bytes <= context().options.memory_bytes_max / 2 && take_buffer(bytes);
}

// Unsent replies need the client's window updates, so reading stops only when there are none.
bool GrpcSession::full() const {
  return calls_.has_waiting_requests() && output_bytes() == 0 &&
         account().usage()[MemoryUse::kInput] > kWaitingInputBytes;
}

void GrpcSession::drop_body(Call& call) {
  give_back(call);
  call.body.clear();
  trim_buffer(call.body);
}

void GrpcSession::resume_admitted() {
  if (broken_) return;
  for (const Call* call : calls_.take_admitted_streams())
    nghttp2_session_resume_data(h2_, call->stream);
  while (Call* call = calls_.next_admitted_request()) {
    if (!call->answered) dispatch(*call);  // its deadline may have passed
  }
}

// The whole of call.out stays charged until its last byte is copied. It is empty afterwards.
std::size_t GrpcSession::copy_output(Call& call, std::uint8_t* to, std::size_t room) {
  const std::size_t bytes = std::min(room, call.out.size() - call.sent);
  call.out.copy(reinterpret_cast<char*>(to), bytes, call.sent);
  call.sent += bytes;
  if (call.sent == call.out.size()) {
    release_output(std::exchange(call.sent, 0));
    call.out.clear();
    trim_buffer(call.out);
  }
  return bytes;
}

// ---- Calls --------------------------------------------------------------------------------------

void GrpcSession::headers_done(Call& call) {
  const bool charged = charge_headers(call);
  const bool oversized = arriving_.bytes() > kHeaderListBytesMax;
  std::unique_ptr<HttpExchange> http = arriving_.finish();
  if (!call.is_grpc && !call.path.empty() && http) {
    call.http = std::move(http);
    open_http(call);
    if (oversized) reject_http(call, 431, http_limit_text("header section", kHeaderListBytesMax));
    if (!charged) reject_http(call, 503, "too many requests");
    return;
  }
  if (!call.is_post || !call.is_grpc) {
    nghttp2_submit_rst_stream(h2_, NGHTTP2_FLAG_NONE, call.stream, NGHTTP2_PROTOCOL_ERROR);
    call.answered = true;
    return;
  }
  ++context().counts.grpc_requests;
  count_start(call);
  if (call.timeout != 0) calls_.set_deadline(call, context().now + call.timeout);
  if (oversized) {
    return refuse(call, GrpcCode::kResourceExhausted,
                  http_limit_text("metadata", kHeaderListBytesMax), Reason::kTooLarge);
  }
  if (http) {
    if (const auto why = browser_refusal(context().options, http->request)) {
      return refuse(call, GrpcCode::kPermissionDenied, *why, Reason::kInvalid);
    }
  }
  if (call.bad_header) {
    return refuse(call, GrpcCode::kInternal, "malformed grpc-timeout or capstan-* metadata",
                  Reason::kInvalid);
  }
  if (!call.consistency) {
    return refuse(call, GrpcCode::kInvalidArgument,
                  "capstan-consistency: " + call.consistency.error(), Reason::kInvalid);
  }
  if (call.method == GrpcMethod::kUnknown) return refuse_absent(call);
  if (!call.encoding.empty() && call.encoding != "gzip") {
    return refuse(call, GrpcCode::kUnimplemented,
                  "grpc: Decompressor is not installed for grpc-encoding \"" + call.encoding + "\"",
                  Reason::kInvalid);
  }
  if (!charged) return refuse_overloaded(call);
  if (is_of_services(call.method) && context().default_mode() == Mode::kAp)
    return refuse_absent(call);
  call.talk = make_talk(call);
  if (!call.talk) return;
  if (!call.encoding.empty()) call.talk->accept_gzip();
  call.handled = true;
  respond(call, grpc_response_headers(), read_talk);
}

void GrpcSession::take_data(Call& call, ByteView bytes) {
  if (call.talk) return take_talk(call, bytes);
  if (call.answered || bytes.empty()) return;
  if (call.http) return take_http_data(call, bytes);
  if (!take_input(bytes.size())) return refuse_overloaded(call);
  call.budget += bytes.size();
  call.body.append(bytes);
  if (call.body.size() < kGrpcPrefixBytes) return;
  const GrpcPrefix prefix = parse_grpc_prefix(call.body);
  const std::size_t limit = grpc_message_bytes_max(context().options.request_bytes_max);
  if (prefix.length > limit) {
    refuse(call, GrpcCode::kResourceExhausted, too_large_text(prefix.length, limit),
           Reason::kTooLarge);
  } else if (call.body.size() > kGrpcPrefixBytes + prefix.length) {
    refuse(call, GrpcCode::kInternal, "more than one message in a unary request", Reason::kInvalid);
  }
}

void GrpcSession::request_done(Call& call) {
  call.request_ended = true;
  if (call.talk) return call.talk->half_closed();
  if (!call.answered && !call.handled && calls_.admit_request(call)) dispatch(call);
}

void GrpcSession::dispatch(Call& call) {
  if (call.http) return dispatch_http(call);
  if (call.body.size() < kGrpcPrefixBytes) {
    return refuse(call, GrpcCode::kInternal, "the request contains no message", Reason::kInvalid);
  }
  const GrpcPrefix prefix = parse_grpc_prefix(call.body);
  if (call.body.size() != kGrpcPrefixBytes + prefix.length) {
    return refuse(call, GrpcCode::kInternal, "the message is shorter than its length prefix",
                  Reason::kInvalid);
  }
  const ByteView message = ByteView(call.body).substr(kGrpcPrefixBytes);
  if (!prefix.compressed) return hand_over(call, message);
  if (call.encoding.empty()) {
    return refuse(call, GrpcCode::kInternal, "compressed message without grpc-encoding",
                  Reason::kInvalid);
  }
  const auto plain =
      inflate_message(message, grpc_message_bytes_max(context().options.request_bytes_max));
  if (!plain) return refuse(call, plain.error().code, plain.error().text, plain.error().reason);
  hand_over(call, *plain);
}

void GrpcSession::hand_over(Call& call, ByteView message) {
  if (call.method == GrpcMethod::kHealthCheck) return answer_health(call, message);
  Result<RequestBody> body = decode_etcd_request(call.method, message);
  drop_body(call);
  if (!body) {
    const bool malformed = body.error().code == ErrorCode::kMalformed;
    return refuse(call, malformed ? GrpcCode::kInternal : GrpcCode::kInvalidArgument,
                  malformed ? "grpc: error unmarshalling request: " + body.error().context
                            : body.error().context,
                  Reason::kInvalid);
  }
  call.handled = true;
  call.writes = is_write(*body);
  Request request{.body = std::move(*body),
                  .request_id = std::move(call.request_id),
                  .timeout = call.timeout,
                  .epoch = call.epoch,
                  .caller = caller(std::move(call.token)),
                  .after = std::move(call.after),
                  .consistency = *call.consistency,
                  .wants_token = true};
  const auto* range = std::get_if<RangeRequest>(&request.body);
  if (range != nullptr && !range->range.end.empty()) request.more_ready = ready_of(call);
  const auto charge = begin_request(request.body, call.writes);
  const PendingCall pending{static_cast<std::uint32_t>(call.stream) & INT32_MAX,
                            charge.returns_data, charge.bytes};
  handle_etcd_call(
      context().handler, std::move(request), [weak = weak_from_this(), pending](Reply&& reply) {
        const auto self = weak.lock();
        if (!self) return;
        self->account().end_request({pending.charged_bytes, pending.returns_data},
                                    pending.returns_data ? result_bytes(reply.body) : 0);
        self->answer(pending.stream, std::move(reply));
      });
}

void GrpcSession::refuse_overloaded(Call& call) {
  const CallEnd end = end_of(Refusal{Reason::kOverloaded, ""});
  refuse(call, end.code, end.text, end.reason);
}

void GrpcSession::refuse_absent(Call& call) {
  const bool known = call.method != GrpcMethod::kUnknown;
  const Absence absence =
      absence_of(known ? grpc_path_of(call.method) : call.path, context().default_mode());
  refuse(call, absence.code, absence.sentence, absence.reason);
}

// ---- Responses ----------------------------------------------------------------------------------

void GrpcSession::answer(std::int32_t stream, Reply&& reply) {
  Call* call = call_of(stream);
  if (call == nullptr || call->answered || broken_) return;  // cancelled, or past its deadline
  wake();
  if (reply.outcome != Outcome::kOk && reply.outcome != Outcome::kOkLocal) {
    const std::string message = grpc_message_of(reply);
    const GrpcCode code = grpc_status_of(reply.outcome, reply.reason).code;
    return refuse(*call, code, message, reply);
  }
  if (reply.range != nullptr) {
    call->talk = std::make_unique<GrpcRange>(call->method, reply.header, std::move(reply.range));
    call->answered = true;
    return submit_reply(*call, ReplyMetadata(reply), read_talk);
  }
  if (is_long_reply(reply.body)) return answer_in_slices(*call, std::move(reply));
  answer_encoded(*call, reply, encode_etcd_reply(call->method, reply, call->out));
}

void GrpcSession::answer_in_slices(const Call& call, Reply&& reply) {
  auto encode = [weak = weak_from_this(), stream = call.stream, method = call.method](Reply& full) {
    std::string out;
    const bool fits = encode_etcd_reply(method, full, out);
    return [weak, stream, fits, out = std::move(out)](Reply& emptied) mutable {
      const auto self = weak.lock();
      Call* open = self ? self->call_of(stream) : nullptr;
      if (open == nullptr || open->answered || self->broken_) return;
      open->out = std::move(out);
      self->answer_encoded(*open, emptied, fits);
      self->wake();
    };
  };
  encode_in_slices(std::move(reply), std::move(encode));
}

void GrpcSession::answer_encoded(Call& call, Reply& reply, bool fits) {
  if (!fits) {
    call.out.clear();
    reply.reason = Reason::kTooLarge;
    return refuse(call, GrpcCode::kResourceExhausted, "the response is larger than 2 GiB", reply);
  }
  count_end(call, GrpcCode::kOk);
  call.answered = true;
  hold_output(call.out);
  if (unsubmitted_.empty()) unsubmitted_.reserve(std::min(calls_.live().size(), kRepliesReserved));
  unsubmitted_.emplace_back(call.stream, reply);
}

void GrpcSession::submit_reply(Call& call, const ReplyMetadata& metadata, ReadBody* read) {
  const ReplyText text(metadata, call.writes, context().handler);
  const bool first_write = call.writes && !std::exchange(write_id_named_, true);
  submit(call, grpc_reply_headers(metadata, text, call.writes, first_write), read);
}

// With the message, or what of it there is, in call.out.
void GrpcSession::respond(Call& call, const HeaderBlock& headers, ReadBody* read) {
  call.answered = true;
  hold_output(call.out);
  submit(call, headers, read);
}

void GrpcSession::submit(Call& call, const HeaderBlock& headers, ReadBody* read) {
  nghttp2_data_provider provider{};
  provider.source.ptr = &call;
  provider.read_callback = read;
  nghttp2_submit_response(h2_, call.stream, headers.data(), headers.size(), &provider);
}

void GrpcSession::answer_health(Call& call, ByteView message) {
  const Result<bool> known = asks_health_of_all(message);
  if (!known) {
    return refuse(call, GrpcCode::kInternal,
                  "grpc: error unmarshalling request: " + known.error().context, Reason::kInvalid);
  }
  if (!*known) return refuse(call, GrpcCode::kNotFound, "unknown service", Reason::kInvalid);
  drop_body(call);
  const bool ready = context().admin.health().ready;
  encode_health(ready ? HealthStatus::kServing : HealthStatus::kNotServing, call.out);
  count_end(call, GrpcCode::kOk);
  respond(call, grpc_response_headers(), read_response);
}

void GrpcSession::refuse(Call& call, GrpcCode code, std::string_view message, const Reply& reply) {
  CAPSTAN_ASSERT(!call.answered);
  call.answered = true;
  count_end(call, code);
  drop_body(call);
  submit_refusal(h2_, call.stream, code, message, reply,
                 ReplyText(reply, call.writes, context().handler));
}

ssize_t GrpcSession::read_response(nghttp2_session* h2, std::int32_t stream, std::uint8_t* to,
                                   std::size_t room, std::uint32_t* flags,
                                   nghttp2_data_source* source, void* self) {
  Call& call = *static_cast<Call*>(source->ptr);
  const std::size_t bytes = static_cast<GrpcSession*>(self)->copy_output(call, to, room);
  if (call.out.empty()) {
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    HeaderBlock trailers;
    trailers.constant("grpc-status", "0");
    nghttp2_submit_trailer(h2, stream, trailers.data(), trailers.size());
  }
  return static_cast<ssize_t>(bytes);
}

// ---- Streaming calls: each is a GrpcStream that is asked for a message when there is room
// ---------

std::function<void()> GrpcSession::ready_of(const Call& call) {
  return [weak = weak_from_this(), stream = call.stream] {
    if (const auto self = weak.lock()) self->go_on(stream);
  };
}

// Null for a unary method.
std::unique_ptr<GrpcStream> GrpcSession::make_talk(const Call& call) {
  switch (call.method) {
    case GrpcMethod::kWatch: {
      WatchOptions options;
      options.require_leader = call.wants_leader;
      options.ready = ready_of(call);
      return std::make_unique<GrpcWatch>(asker_of(call).watch(std::move(options)));
    }
    case GrpcMethod::kHealthWatch:
      watches_health_ = true;
      return std::make_unique<GrpcHealthWatch>(context().admin);
    case GrpcMethod::kLeaseKeepAlive:
      return std::make_unique<GrpcKeepAlive>(asker_of(call), ready_of(call));
    default:
      if (!is_service_call(call.method)) return nullptr;
      return std::make_unique<GrpcService>(asker_of(call), call.method, ready_of(call));
  }
}

void GrpcSession::take_talk(Call& call, ByteView bytes) {
  call.talk->receive(bytes);
  give_back(call);
  const std::size_t kept = call.talk->buffered();
  if (take_input(kept)) {
    call.budget = kept;
  } else {
    call.talk->end(end_of(Refusal{Reason::kOverloaded, ""}));
  }
  go_on(call.stream);
}

void GrpcSession::end_talk(Call& call, GrpcStream::End how) {
  call.talk->end(std::move(how));
  give_back(call);
  go_on(call.stream);
}

void GrpcSession::go_on(std::int32_t stream) {
  if (broken_) return;
  nghttp2_session_resume_data(h2_, stream);  // refused if it is not waiting, which is no matter
  wake();
}

// Nobody tells us when it changes.
void GrpcSession::ask_for_health() {
  watches_health_ = false;
  for (const Call* call : calls_.live()) {
    if (call->method != GrpcMethod::kHealthWatch) continue;
    watches_health_ = true;
    go_on(call->stream);
  }
}

ssize_t GrpcSession::read_talk(nghttp2_session* h2, std::int32_t stream, std::uint8_t* to,
                               std::size_t room, std::uint32_t* flags, nghttp2_data_source* source,
                               void* self) {
  Call& call = *static_cast<Call*>(source->ptr);
  auto& session = *static_cast<GrpcSession*>(self);
  if (call.out.empty()) {
    if (!session.calls_.admit_message(call)) return NGHTTP2_ERR_DEFERRED;
    const bool produced = call.talk->produce(call.out);
    session.hold_output(call.out);
    if (!produced && !call.talk->ended()) return NGHTTP2_ERR_DEFERRED;
  }
  const std::size_t bytes = session.copy_output(call, to, room);
  if (call.out.empty() && call.talk->ended()) {
    session.count_end(call, call.talk->ended()->code);
    *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
    submit_trailers(h2, stream, *call.talk->ended());
  }
  return static_cast<ssize_t>(bytes);
}

// ---- nghttp2 ------------------------------------------------------------------------------------

int GrpcSession::on_begin_headers(nghttp2_session* h2, const nghttp2_frame* frame, void* self) {
  if (frame->hd.type == NGHTTP2_HEADERS && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
    auto& session = *static_cast<GrpcSession*>(self);
    session.arriving_.begin();
    const std::int32_t stream = frame->hd.stream_id;
    nghttp2_session_set_stream_user_data(h2, stream, &session.calls_.open(stream));
  }
  return 0;
}

int GrpcSession::on_header(nghttp2_session*, const nghttp2_frame* frame, const std::uint8_t* name,
                           std::size_t name_bytes, const std::uint8_t* value,
                           std::size_t value_bytes, std::uint8_t, void* self) {
  if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) return 0;
  auto& session = *static_cast<GrpcSession*>(self);
  Call* call = session.call_of(frame->hd.stream_id);
  if (call == nullptr) return 0;
  const std::string_view key(reinterpret_cast<const char*>(name), name_bytes);
  const std::string_view text(reinterpret_cast<const char*>(value), value_bytes);
  return session.arriving_.add(*call, key, text) ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

int GrpcSession::on_frame(nghttp2_session*, const nghttp2_frame* frame, void* self) {
  auto& session = *static_cast<GrpcSession*>(self);
  if (frame->hd.type == NGHTTP2_PING && (frame->hd.flags & NGHTTP2_FLAG_ACK) == 0) {
    session.count_ping();
  }
  const bool headers = frame->hd.type == NGHTTP2_HEADERS;
  if (!headers && frame->hd.type != NGHTTP2_DATA) return 0;
  Call* call = session.call_of(frame->hd.stream_id);
  if (call == nullptr) return 0;
  const bool ends = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
  call->request_ended |= ends;
  if (headers && frame->headers.cat == NGHTTP2_HCAT_REQUEST) session.headers_done(*call);
  if (ends) session.request_done(*call);
  return 0;
}

int GrpcSession::on_data(nghttp2_session*, std::uint8_t, std::int32_t stream,
                         const std::uint8_t* data, std::size_t bytes, void* self) {
  auto& session = *static_cast<GrpcSession*>(self);
  if (Call* call = session.call_of(stream)) {
    session.take_data(*call, {reinterpret_cast<const char*>(data), bytes});
  }
  return 0;
}

// A refusal may end the stream before the client has said all. The rest is of no interest, and
// without a reset the stream would wait for its end. Not earlier: a reset that is queued keeps
// nghttp2 from sending the refusal.
int GrpcSession::on_frame_sent(nghttp2_session* h2, const nghttp2_frame* frame, void* self) {
  const bool can_end = frame->hd.type == NGHTTP2_HEADERS || frame->hd.type == NGHTTP2_DATA;
  auto& session = *static_cast<GrpcSession*>(self);
  if (can_end) {  // a client may ping in response, to estimate the bandwidth
    session.last_ping_.reset();
    session.early_pings_ = 0;
  } else if (frame->hd.type == NGHTTP2_GOAWAY) {
    session.broken_ |= frame->goaway.error_code == NGHTTP2_ENHANCE_YOUR_CALM;
  }
  if (!can_end || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) return 0;
  const Call* call = session.call_of(frame->hd.stream_id);
  if (call == nullptr || call->request_ended) return 0;
  return nghttp2_submit_rst_stream(h2, NGHTTP2_FLAG_NONE, frame->hd.stream_id, NGHTTP2_NO_ERROR);
}

int GrpcSession::on_stream_close(nghttp2_session*, std::int32_t stream, std::uint32_t, void* self) {
  auto& session = *static_cast<GrpcSession*>(self);
  if (Call* call = session.call_of(stream)) {
    session.count_end(*call, GrpcCode::kCanceled);  // unless it was answered
    session.give_buffer(call->header_budget);
    session.give_back(*call);
    session.release_output(call->out.size());
    session.calls_.close(*call);
  }
  return 0;
}

std::shared_ptr<Session> make_grpc_session(DoorContext& context, std::function<void()> wake) {
  return std::make_shared<GrpcSession>(context, std::move(wake));
}

}  // namespace capstan::net
