#include "net/client/grpc_client.h"

#include <nghttp2/nghttp2.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstring>
#include <list>
#include <optional>
#include <utility>

#include "core/util/check.h"
#include "net/client/grpc_client_messages.h"
#include "net/grpc/grpc_text.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"
#include "net/service/reasons.h"

namespace capstan::net {

namespace {

constexpr std::uint32_t kStreamWindowBytes = 4 * 1024 * 1024;
constexpr std::int32_t kConnectionWindowBytes = 64 * 1024 * 1024;
constexpr std::size_t kReplyBytesMax = std::size_t{1} << 30;
constexpr std::size_t kProduceBytes = 256 * 1024;
constexpr int kNoStatus = -1;
// nghttp2 searches its queue to cancel a request, so further calls wait outside of it.
constexpr std::size_t kQueuedFramesMax = 1024;

struct Call;
using WaitingCalls = std::list<std::pair<Call*, GrpcCallOptions>>;

struct Call {
  std::int32_t stream = 0;
  std::size_t place = 0;  // in live_
  GrpcMethod method = GrpcMethod::kUnknown;
  bool left = false;    // its end is with the kernel or on its way there
  Micros deadline = 0;  // monotonic; 0: none
  GrpcCallback done;
  GrpcWatcher watcher;  // set for a watch
  std::optional<WaitingCalls::iterator> waiting;
  std::string out;       // the request
  std::size_t sent = 0;  // of out
  std::string in;        // the reply
  // From headers and trailers.
  int status = kNoStatus;
  std::string message, detail, write_id;
  std::string outcome, reason;
  Mode mode = Mode::kCp;

  void clear() {
    std::string kept_out = std::move(out), kept_in = std::move(in);
    *this = Call{};
    constexpr std::size_t kKeep = 16 * 1024;
    if (kept_out.capacity() <= kKeep) out = std::move(kept_out);
    if (kept_in.capacity() <= kKeep) in = std::move(kept_in);
    out.clear();
    in.clear();
  }
};

nghttp2_nv header(std::string_view name, std::string_view value, bool constant) {
  const auto bytes = [](std::string_view text) {  // nghttp2 takes no pointer to const
    return reinterpret_cast<std::uint8_t*>(const_cast<char*>(text.data()));
  };
  const unsigned flags =
      NGHTTP2_NV_FLAG_NO_COPY_NAME | (constant ? unsigned{NGHTTP2_NV_FLAG_NO_COPY_VALUE} : 0u);
  return {bytes(name), bytes(value), name.size(), value.size(), static_cast<std::uint8_t>(flags)};
}

// What a finished call means; the rules are in grpc_client.h.
Outcome outcome_of(const Call& call, Reason reason) {
  if (call.status == 0 && call.outcome.empty()) return Outcome::kOk;
  for (const Outcome each :
       {Outcome::kOk, Outcome::kOkLocal, Outcome::kFailed, Outcome::kUnknown}) {
    if (call.outcome == to_text(each)) return each;
  }
  // An etcd. A read that was answered with an error has done nothing; of a write only some errors
  // say so.
  const auto code = static_cast<GrpcCode>(call.status);
  const bool certain = call.method == GrpcMethod::kRange || certainly_not_applied(reason) ||
                       reason == Reason::kOverloaded || code == GrpcCode::kUnimplemented ||
                       code == GrpcCode::kUnauthenticated || code == GrpcCode::kPermissionDenied;
  return certain ? Outcome::kFailed : Outcome::kUnknown;
}

GrpcReply reply_of(Call& call) {
  GrpcReply reply;
  reply.grpc_status = call.status;
  reply.mode = call.mode;
  reply.message = percent_decoded(call.message);
  reply.detail = percent_decoded(call.detail);
  reply.write_id = std::move(call.write_id);
  reply.reason = reason_of_word(call.reason);
  if (reply.reason == Reason::kNone) reply.reason = reason_of_etcd_text(reply.message);
  reply.outcome = outcome_of(call, reply.reason);
  if (call.status != 0) return reply;
  if (call.watcher) {
    reply.outcome = Outcome::kFailed;
    reply.message = "the server closed the stream";
    return reply;
  }
  const ByteView in = call.in;
  const bool whole =
      in.size() >= kGrpcPrefixBytes && parse_grpc_prefix(in).length == in.size() - kGrpcPrefixBytes;
  if (!whole || !decode_etcd_reply(call.method, in.substr(kGrpcPrefixBytes), reply)) {
    reply.outcome = Outcome::kUnknown;
    reply.grpc_status = static_cast<int>(GrpcCode::kInternal);
    reply.message = "the reply cannot be decoded";
  }
  return reply;
}

class GrpcClientImpl final : public GrpcClient, public StreamEvents, public TurnUser {
 public:
  GrpcClientImpl(Loop& loop, std::string host, std::uint16_t port,
                 std::move_only_function<void(State, const std::string&)> on_state,
                 std::shared_ptr<TlsContext> tls);
  ~GrpcClientImpl() override;

  void put(const PutRequest& request, GrpcCallOptions options, GrpcCallback done) override {
    start(GrpcMethod::kPut, request, std::move(options), std::move(done));
  }
  void range(const RangeRequest& request, GrpcCallOptions options, GrpcCallback done) override {
    start(GrpcMethod::kRange, request, std::move(options), std::move(done));
  }
  void delete_range(const DeleteRangeRequest& request, GrpcCallOptions options,
                    GrpcCallback done) override {
    start(GrpcMethod::kDeleteRange, request, std::move(options), std::move(done));
  }
  void txn(const TxnRequest& request, GrpcCallOptions options, GrpcCallback done) override {
    start(GrpcMethod::kTxn, request, std::move(options), std::move(done));
  }
  void watch(const WatchRequest& request, GrpcWatcher watcher) override {
    start(GrpcMethod::kWatch, request, {}, watcher, watcher);
  }
  void set_token(std::string token) override { token_ = std::move(token); }
  void set_consistency(Consistency levels) override {
    levels_ = levels.empty() ? "" : to_text(levels);
  }
  State state() const override { return state_; }
  std::size_t in_flight() const override { return live_.size(); }
  void close() override { end("the client closed the connection"); }

  void on_connect() override;
  void on_bytes(ByteView bytes) override;
  void on_close(CloseReason why, const std::string& text) override;
  void on_drained() override { flush(); }
  void begin_turn(Now now) override {
    now_ = now.monotonic;
    in_turn_ = true;
  }
  void end_turn() override {
    flush();
    in_turn_ = false;
  }

 private:
  static nghttp2_session_callbacks* callbacks();
  static ssize_t read_request(nghttp2_session*, std::int32_t stream, std::uint8_t* to,
                              std::size_t room, std::uint32_t* flags, nghttp2_data_source* source,
                              void* self);
  static int on_header(nghttp2_session*, const nghttp2_frame*, const std::uint8_t* name,
                       std::size_t name_bytes, const std::uint8_t* value, std::size_t value_bytes,
                       std::uint8_t flags, void* self);
  static int on_data(nghttp2_session*, std::uint8_t flags, std::int32_t stream,
                     const std::uint8_t* data, std::size_t bytes, void* self);
  static int on_stream_close(nghttp2_session*, std::int32_t stream, std::uint32_t code, void* self);
  static int on_frame_sent(nghttp2_session*, const nghttp2_frame*, void* self);

  template <class Request>
  void start(GrpcMethod method, const Request& request, GrpcCallOptions options, GrpcCallback done,
             const GrpcWatcher& watcher = nullptr);
  void take_watch_responses(Call& call);
  void submit(Call& call, const GrpcCallOptions& options);
  bool has_room() const { return nghttp2_session_get_outbound_queue_size(h2_) < kQueuedFramesMax; }
  bool submit_waiting();
  void finish(Call& call, GrpcReply reply);
  GrpcReply unanswered(const Call& call, Reason reason, std::string why) const;
  void deliver();
  void deliver_later();
  void expire_at(Micros deadline);
  void expire();
  void flush();
  void end(const std::string& why);
  // nghttp2 tells of one header at a time: mostly it is the call of last time.
  Call* call_of(std::int32_t stream) {
    if (last_ == nullptr || last_->stream != stream) {
      last_ = static_cast<Call*>(nghttp2_session_get_stream_user_data(h2_, stream));
    }
    return last_;
  }

  Loop& loop_;
  const std::string authority_;
  const std::string_view scheme_;
  std::string token_, levels_;
  std::move_only_function<void(State, const std::string&)> on_state_;
  nghttp2_session* h2_ = nullptr;
  std::unique_ptr<TcpStream> stream_;
  Timer timer_;
  State state_ = State::kConnecting;
  std::vector<Call*> live_;
  std::vector<std::unique_ptr<Call>> calls_;  // owns all ever made
  std::vector<Call*> spare_;
  WaitingCalls waiting_;
  Call* last_ = nullptr;
  // Finished, and their callers not yet told: they are told outside of nghttp2.
  std::vector<std::pair<GrpcCallback, GrpcReply>> finished_;
  // Callbacks may destroy this client; the token outlives it.
  const std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  Micros now_ = 0;
  Micros expires_at_ = 0;  // what timer_ is armed for; 0: nothing
  bool in_turn_ = false;
  bool flush_deferred_ = false;
};

GrpcClientImpl::GrpcClientImpl(Loop& loop, std::string host, std::uint16_t port,
                               std::move_only_function<void(State, const std::string&)> on_state,
                               std::shared_ptr<TlsContext> tls)
    : loop_(loop),
      authority_(host + ':' + std::to_string(port)),
      scheme_(tls ? "https" : "http"),
      on_state_(std::move(on_state)),
      timer_(loop),
      now_(loop.now().monotonic) {
  nghttp2_option* option = nullptr;
  CAPSTAN_ASSERT(nghttp2_option_new(&option) == 0);
  nghttp2_option_set_no_http_messaging(option, 1);  // what matters of it for gRPC is looked at here
  CAPSTAN_ASSERT(nghttp2_session_client_new2(&h2_, callbacks(), this, option) == 0);
  nghttp2_option_del(option);
  const nghttp2_settings_entry settings[] = {
      {NGHTTP2_SETTINGS_ENABLE_PUSH, 0},
      {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, kStreamWindowBytes},
  };
  CAPSTAN_ASSERT(nghttp2_submit_settings(h2_, NGHTTP2_FLAG_NONE, settings, std::size(settings)) ==
                 0);
  CAPSTAN_ASSERT(nghttp2_session_set_local_window_size(h2_, NGHTTP2_FLAG_NONE, 0,
                                                       kConnectionWindowBytes) == 0);
  loop_.add_turn_user(*this);
  stream_ = TcpStream::connect(loop, host, port, *this, std::move(tls));
}

GrpcClientImpl::~GrpcClientImpl() {
  *alive_ = false;
  loop_.remove_turn_user(*this);
  nghttp2_session_del(h2_);
}

nghttp2_session_callbacks* GrpcClientImpl::callbacks() {
  static nghttp2_session_callbacks* const shared = [] {
    nghttp2_session_callbacks* made = nullptr;
    CAPSTAN_ASSERT(nghttp2_session_callbacks_new(&made) == 0);
    nghttp2_session_callbacks_set_on_header_callback(made, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(made, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(made, on_stream_close);
    nghttp2_session_callbacks_set_on_frame_send_callback(made, on_frame_sent);
    return made;
  }();
  return shared;
}

// ---- Calls --------------------------------------------------------------------------------------

template <class Request>
void GrpcClientImpl::start(GrpcMethod method, const Request& request, GrpcCallOptions options,
                           GrpcCallback done, const GrpcWatcher& watcher) {
  if (spare_.empty()) {
    calls_.push_back(std::make_unique<Call>());
    spare_.push_back(calls_.back().get());
  }
  Call& call = *spare_.back();
  spare_.pop_back();
  call.method = method;
  call.done = std::move(done);
  if (watcher) call.watcher = watcher;
  call.place = live_.size();
  live_.push_back(&call);
  if (state_ == State::kClosed) {
    finish(call, unanswered(call, Reason::kUnreachable, "the connection is closed"));
    return deliver_later();
  }
  encode_etcd_request(request, call.out);
  if (options.deadline > 0) {
    call.deadline = (in_turn_ ? now_ : loop_.now().monotonic) + options.deadline;
    expire_at(call.deadline);
  }
  if (waiting_.empty() && has_room()) {
    submit(call, options);
  } else {
    call.waiting = waiting_.emplace(waiting_.end(), &call, std::move(options));
  }
  if (!in_turn_ && !flush_deferred_) {
    flush_deferred_ = true;
    loop_.defer([this, alive = alive_] {
      if (!*alive) return;
      flush_deferred_ = false;
      flush();
    });
  }
}

void GrpcClientImpl::submit(Call& call, const GrpcCallOptions& options) {
  std::array<nghttp2_nv, 11> headers;
  std::size_t count = 0;
  headers[count++] = header(":method", "POST", true);
  headers[count++] = header(":scheme", scheme_, true);
  headers[count++] = header(":path", grpc_path_of(call.method), true);
  headers[count++] = header(":authority", authority_, true);
  headers[count++] = header("content-type", "application/grpc", true);
  headers[count++] = header("te", "trailers", true);
  headers[count++] = header("user-agent", "capstan/0.1", true);
  const std::string timeout = options.deadline > 0 ? grpc_timeout_text(options.deadline) : "";
  if (!timeout.empty()) headers[count++] = header("grpc-timeout", timeout, false);
  if (!options.request_id.empty()) {
    headers[count++] = header("capstan-request-id", options.request_id, false);
  }
  if (!token_.empty()) headers[count++] = header("token", token_, false);
  if (!levels_.empty()) headers[count++] = header("capstan-consistency", levels_, false);
  nghttp2_data_provider provider{};
  provider.read_callback = read_request;
  call.stream = nghttp2_submit_request(h2_, nullptr, headers.data(), count, &provider, &call);
  if (call.stream < 0) {  // stream ids are used up, or memory is
    finish(call, unanswered(call, Reason::kUnreachable, nghttp2_strerror(call.stream)));
    deliver_later();
  }
}

// Returns whether it submitted any.
bool GrpcClientImpl::submit_waiting() {
  const std::size_t before = waiting_.size();
  while (!waiting_.empty() && has_room()) {
    const auto [call, options] = std::move(waiting_.front());
    waiting_.pop_front();
    call->waiting.reset();
    submit(*call, options);
  }
  return waiting_.size() < before;
}

GrpcReply GrpcClientImpl::unanswered(const Call& call, Reason reason, std::string why) const {
  GrpcReply reply;
  reply.outcome = call.left ? Outcome::kUnknown : Outcome::kFailed;
  reply.reason = reason;
  reply.grpc_status = kNoStatus;
  reply.message = std::move(why);
  return reply;
}

void GrpcClientImpl::finish(Call& call, GrpcReply reply) {
  finished_.emplace_back(std::move(call.done), std::move(reply));
  live_[call.place] = live_.back();
  live_[call.place]->place = call.place;
  live_.pop_back();
  if (call.waiting) waiting_.erase(*call.waiting);
  if (call.stream > 0) nghttp2_session_set_stream_user_data(h2_, call.stream, nullptr);
  call.clear();
  spare_.push_back(&call);
}

void GrpcClientImpl::take_watch_responses(Call& call) {
  ByteView rest = call.in;
  while (rest.size() >= kGrpcPrefixBytes) {
    const std::size_t length = parse_grpc_prefix(rest).length;
    if (rest.size() - kGrpcPrefixBytes < length) break;
    GrpcReply reply;
    if (!decode_etcd_reply(call.method, rest.substr(kGrpcPrefixBytes, length), reply)) {
      reply.message = "the reply cannot be decoded";
    }
    if (reply.outcome != Outcome::kOk) {
      nghttp2_submit_rst_stream(h2_, NGHTTP2_FLAG_NONE, call.stream, NGHTTP2_CANCEL);
      return finish(call, std::move(reply));
    }
    finished_.emplace_back(call.watcher, std::move(reply));
    rest.remove_prefix(kGrpcPrefixBytes + length);
  }
  call.in.erase(0, call.in.size() - rest.size());
}

void GrpcClientImpl::deliver() {
  const std::shared_ptr<bool> alive = alive_;
  while (*alive && !finished_.empty()) {
    std::vector<std::pair<GrpcCallback, GrpcReply>> batch = std::exchange(finished_, {});
    for (auto& [done, reply] : batch) {
      if (*alive && done) done(std::move(reply));
    }
    // Keep the room for the next batch.
    if (*alive && finished_.empty()) {
      batch.clear();
      finished_ = std::move(batch);
      return;
    }
  }
}

void GrpcClientImpl::deliver_later() {
  loop_.defer([this, alive = alive_] {
    if (*alive) deliver();
  });
}

// Looks at the deadlines no later than at `deadline`.
void GrpcClientImpl::expire_at(Micros deadline) {
  if (expires_at_ != 0 && expires_at_ <= deadline) return;
  expires_at_ = deadline;
  timer_.start(std::max<Micros>(deadline - loop_.now().monotonic, 0), [this] { expire(); });
}

void GrpcClientImpl::expire() {
  const Micros now = loop_.now().monotonic;
  Micros next = 0;
  for (std::size_t i = 0; i < live_.size();) {
    Call& call = *live_[i];
    if (call.deadline == 0 || now < call.deadline) {
      if (call.deadline != 0 && (next == 0 || call.deadline < next)) next = call.deadline;
      ++i;
      continue;
    }
    // Even one that waits for its turn is cancelled: it must not leave after its caller was told.
    if (!call.waiting) {
      nghttp2_submit_rst_stream(h2_, NGHTTP2_FLAG_NONE, call.stream, NGHTTP2_CANCEL);
    }
    GrpcReply late = unanswered(call, Reason::kTimeout, "no response before the deadline");
    late.grpc_status = static_cast<int>(GrpcCode::kDeadlineExceeded);
    finish(call, std::move(late));  // puts another call in its place
  }
  expires_at_ = 0;
  if (next != 0) expire_at(next);
  deliver();
}

// ---- The connection -----------------------------------------------------------------------------

void GrpcClientImpl::on_connect() {
  state_ = State::kReady;
  if (on_state_) on_state_(state_, "");
}

void GrpcClientImpl::on_bytes(ByteView bytes) {
  const ssize_t taken = nghttp2_session_mem_recv(
      h2_, reinterpret_cast<const std::uint8_t*>(bytes.data()), bytes.size());
  if (taken < 0) return end(nghttp2_strerror(static_cast<int>(taken)));
  // After a GOAWAY no new call gets through here: finish what is under way, then close.
  if (nghttp2_session_want_read(h2_) == 0 && nghttp2_session_want_write(h2_) == 0) {
    return end("the server closed the connection");
  }
  const std::shared_ptr<bool> alive = alive_;
  deliver();
  if (!*alive || state_ != State::kReady) return;
  // The server can start on the calls of these callbacks while other connections are read.
  flush();
  stream_->flush();
}

void GrpcClientImpl::on_close(CloseReason, const std::string& text) { end(text); }

void GrpcClientImpl::end(const std::string& why) {
  if (state_ == State::kClosed) return;
  state_ = State::kClosed;
  while (!live_.empty()) {
    Call& call = *live_.back();
    finish(call, unanswered(call, Reason::kUnreachable, why));
  }
  timer_.cancel();
  loop_.defer([this, alive = alive_, why] {
    if (!*alive) return;
    stream_.reset();
    deliver();
    if (*alive && on_state_) on_state_(State::kClosed, why);
  });
}

void GrpcClientImpl::flush() {
  if (state_ != State::kReady) return;
  while (stream_->queued_bytes() < kProduceBytes) {
    std::string out;
    const std::uint8_t* data = nullptr;
    ssize_t bytes = 0;
    while (out.size() < kProduceBytes && (bytes = nghttp2_session_mem_send(h2_, &data)) > 0) {
      out.append(reinterpret_cast<const char*>(data), static_cast<std::size_t>(bytes));
    }
    if (!out.empty()) stream_->write(std::move(out));
    if (bytes <= 0 && !submit_waiting()) return;
  }
  stream_->want_drained(kProduceBytes);
}

// ---- nghttp2 ------------------------------------------------------------------------------------

ssize_t GrpcClientImpl::read_request(nghttp2_session*, std::int32_t stream, std::uint8_t* to,
                                     std::size_t room, std::uint32_t* flags, nghttp2_data_source*,
                                     void* self) {
  // Found by its stream: one that expired half sent is already another call.
  Call* call = static_cast<GrpcClientImpl*>(self)->call_of(stream);
  if (call == nullptr) return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
  const std::size_t bytes = std::min(room, call->out.size() - call->sent);
  std::memcpy(to, call->out.data() + call->sent, bytes);
  call->sent += bytes;
  if (call->sent == call->out.size()) *flags |= NGHTTP2_DATA_FLAG_EOF;
  if (call->watcher) *flags |= NGHTTP2_DATA_FLAG_NO_END_STREAM;
  return static_cast<ssize_t>(bytes);
}

int GrpcClientImpl::on_frame_sent(nghttp2_session*, const nghttp2_frame* frame, void* self) {
  // Nobody carries out half a request.
  if (frame->hd.type != NGHTTP2_DATA || (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) return 0;
  if (Call* call = static_cast<GrpcClientImpl*>(self)->call_of(frame->hd.stream_id)) {
    call->left = true;
  }
  return 0;
}

int GrpcClientImpl::on_header(nghttp2_session*, const nghttp2_frame* frame,
                              const std::uint8_t* name_at, std::size_t name_bytes,
                              const std::uint8_t* value_at, std::size_t value_bytes, std::uint8_t,
                              void* self) {
  Call* call = static_cast<GrpcClientImpl*>(self)->call_of(frame->hd.stream_id);
  if (call == nullptr) return 0;
  const std::string_view name(reinterpret_cast<const char*>(name_at), name_bytes);
  const std::string_view value(reinterpret_cast<const char*>(value_at), value_bytes);
  if (name == "grpc-status") {
    std::from_chars(value.data(), value.data() + value.size(), call->status);
  } else if (name == "grpc-message") {
    call->message = value;
  } else if (name.starts_with("capstan-")) {
    const std::string_view what = name.substr(8);
    if (what == "outcome") call->outcome = value;
    if (what == "reason") call->reason = value;
    if (what == "mode" && value == to_text(Mode::kAp)) call->mode = Mode::kAp;
    if (what == "detail") call->detail = value;
    if (what == "write-id") call->write_id = value;
  }
  return 0;
}

int GrpcClientImpl::on_data(nghttp2_session* h2, std::uint8_t, std::int32_t stream,
                            const std::uint8_t* data, std::size_t bytes, void* self) {
  Call* call = static_cast<GrpcClientImpl*>(self)->call_of(stream);
  if (call == nullptr) return 0;
  if (call->in.size() + bytes > kReplyBytesMax) {
    return nghttp2_submit_rst_stream(h2, NGHTTP2_FLAG_NONE, stream, NGHTTP2_CANCEL);
  }
  call->in.append(reinterpret_cast<const char*>(data), bytes);
  if (call->watcher) static_cast<GrpcClientImpl*>(self)->take_watch_responses(*call);
  return 0;
}

int GrpcClientImpl::on_stream_close(nghttp2_session*, std::int32_t stream, std::uint32_t code,
                                    void* self) {
  auto& client = *static_cast<GrpcClientImpl*>(self);
  Call* call = client.call_of(stream);
  if (call == nullptr) return 0;
  if (call->status != kNoStatus) {
    client.finish(*call, reply_of(*call));
    return 0;
  }
  // Refused streams, those behind a GOAWAY among them, were never looked at.
  if (code == NGHTTP2_REFUSED_STREAM) call->left = false;
  client.finish(*call,
                client.unanswered(*call, Reason::kUnreachable,
                                  "stream ended: " + std::string(nghttp2_http2_strerror(code))));
  return 0;
}

}  // namespace

std::unique_ptr<GrpcClient> GrpcClient::connect(
    Loop& loop, std::string host, std::uint16_t port,
    std::move_only_function<void(State, const std::string& why)> on_state,
    std::shared_ptr<TlsContext> tls) {
  return std::make_unique<GrpcClientImpl>(loop, std::move(host), port, std::move(on_state),
                                          std::move(tls));
}

}  // namespace capstan::net
