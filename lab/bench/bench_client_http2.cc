#include "lab/bench/bench_client_http2.h"

#include <algorithm>
#include <utility>

namespace capstan::lab {
namespace {

// The numbers of RFC 9113.
namespace h2 {
constexpr std::uint8_t kData = 0, kHeaders = 1, kReset = 3, kSettings = 4, kPushPromise = 5,
                       kPing = 6, kGoaway = 7, kWindowUpdate = 8, kContinuation = 9;
constexpr std::uint8_t kEndStream = 1, kAck = 1, kEndHeaders = 4, kPadded = 8, kPriority = 32;
constexpr std::uint32_t kHeaderTableSize = 1, kEnablePush = 2, kMaxStreams = 3, kInitialWindow = 4;
constexpr std::uint32_t kRefusedStream = 7, kCancel = 8;
constexpr std::size_t kFrameHeaderBytes = 9, kPayloadBytesMax = 16'384, kSettingBytes = 6,
                      kPriorityBytes = 5;
constexpr std::string_view kPreface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

// Of the connection and of each stream. Stream windows are not renewed, so it limits a reply.
constexpr std::uint32_t kReceiveWindow = 1 << 30;
constexpr std::size_t kBlockBytesMax = 1 << 20;

std::uint32_t read_number(ByteView bytes, std::size_t at, std::size_t size) {
  std::uint32_t number = 0;
  for (std::size_t i = at; i < at + size; ++i)
    number = number << 8 | static_cast<std::uint8_t>(bytes[i]);
  return number;
}

void store_number(char* to, std::size_t size, std::size_t number) {
  for (; size > 0; number >>= 8) to[--size] = static_cast<char>(number);
}

bool remove_padding(std::uint8_t flags, ByteView& payload) {
  if ((flags & kPadded) == 0) return true;
  if (payload.empty() || read_number(payload, 0, 1) >= payload.size()) return false;
  payload = payload.substr(1, payload.size() - 1 - read_number(payload, 0, 1));
  return true;
}
}  // namespace h2

}  // namespace

BenchHttp2::BenchHttp2(net::Loop& loop, const BenchPlan& plan, const BenchEndpoint& at,
                       BenchClient::Listener& listener)
    : at_(at),
      listener_(listener),
      headers_(at.name(), at.tls, plan.deadline, at.token),
      timer_(loop) {
  stream_ = net::TcpStream::connect(loop, at.host, at.port, *this, at.tls ? plan.tls : nullptr);
  stream_->set_queue_bytes_max(SIZE_MAX);  // the server's windows bound the queue
  timer_.every(plan.deadline / kDeadlineTicks, [this] { on_tick(); });
}

void BenchHttp2::call(std::uint32_t id, net::GrpcMethod method, ByteView message) {
  if (spare_.empty()) spare_.push_back(std::make_unique<Call>());
  Call& call = *spare_.back();
  call.id = id;
  call.stream = stream_of(calls_.size());
  call.method = method;
  call.tick = tick_;
  call.started = false;
  call.unsent.clear();
  call.response.clear();
  calls_.push_back(std::move(spare_.back()));
  spare_.pop_back();
  if (waiting_.empty() && may_start()) {
    start(call, message);
    if (!receiving_) flush();
  } else {
    call.unsent = message;
    waiting_.push_back(call.stream);
  }
}

BenchHttp2::Call* BenchHttp2::find(std::uint32_t stream) const {
  if (stream < first_stream_ || stream % 2 == 0) return nullptr;
  const std::size_t index = (stream - first_stream_) / 2;
  return index < calls_.size() ? calls_[index].get() : nullptr;
}

void BenchHttp2::write(const Frame& frame) {
  char header[h2::kFrameHeaderBytes] = {0, 0, 0, static_cast<char>(frame.type),
                                        static_cast<char>(frame.flags)};
  h2::store_number(header, 3, frame.payload.size());
  h2::store_number(header + 5, 4, frame.stream);
  out_.append(header, sizeof header).append(frame.payload);
}

void BenchHttp2::write_number(std::uint8_t type, std::uint32_t stream, std::uint32_t number) {
  char payload[4];
  h2::store_number(payload, sizeof payload, number);
  write({type, 0, stream, {payload, sizeof payload}});
}

// `message` may be the call's own `unsent`.
void BenchHttp2::start(Call& call, ByteView message) {
  ++open_;
  call.started = true;
  call.window = stream_window_;
  ByteView block = headers_.encode(call.method);
  for (std::uint8_t type = h2::kHeaders; !block.empty(); type = h2::kContinuation) {
    const ByteView part = block.substr(0, h2::kPayloadBytesMax);
    block.remove_prefix(part.size());
    write({type, block.empty() ? h2::kEndHeaders : std::uint8_t{0}, call.stream, part});
  }
  call.unsent = message.substr(write_data(call, message));
  if (!call.unsent.empty()) blocked_.push_back(call.stream);
}

// Returns the number of bytes that the windows allowed.
std::size_t BenchHttp2::write_data(Call& call, ByteView rest) {
  std::size_t sent = 0;
  while (sent < rest.size() && window_ > 0 && call.window > 0) {
    const auto room = static_cast<std::size_t>(std::min(window_, call.window));
    const ByteView part = rest.substr(sent, std::min(room, h2::kPayloadBytesMax));
    sent += part.size();
    window_ -= std::ssize(part);
    call.window -= std::ssize(part);
    write({h2::kData, sent == rest.size() ? h2::kEndStream : std::uint8_t{0}, call.stream, part});
  }
  return sent;
}

void BenchHttp2::resume() {
  std::erase_if(blocked_, [this](std::uint32_t stream) {
    Call* call = find(stream);
    return call == nullptr || call->unsent.erase(0, write_data(*call, call->unsent)).empty();
  });
  for (; !waiting_.empty() && may_start(); waiting_.pop_front()) {
    if (Call* call = find(waiting_.front())) start(*call, call->unsent);
  }
  flush();
}

void BenchHttp2::flush() {
  if (stream_ && !out_.empty()) stream_->write(ByteView(out_));
  out_.clear();
}

void BenchHttp2::on_connect() {
  char settings[2 * h2::kSettingBytes] = {};
  h2::store_number(settings, 2, h2::kEnablePush);
  h2::store_number(settings + h2::kSettingBytes, 2, h2::kInitialWindow);
  h2::store_number(settings + h2::kSettingBytes + 2, 4, h2::kReceiveWindow);
  out_ = h2::kPreface;
  write({h2::kSettings, 0, 0, {settings, sizeof settings}});
  write_number(h2::kWindowUpdate, 0, h2::kReceiveWindow - kDefaultWindow);
  flush();
  ready_ = true;
  listener_.on_ready();
}

void BenchHttp2::on_bytes(ByteView bytes) {
  const bool buffered = !partial_frame_.empty();
  if (buffered) bytes = partial_frame_.append(bytes);
  receiving_ = true;
  while (bytes.size() >= h2::kFrameHeaderBytes) {
    const std::size_t size = h2::read_number(bytes, 0, 3);
    if (size > h2::kPayloadBytesMax) return close("the server does not speak HTTP/2");
    if (bytes.size() < h2::kFrameHeaderBytes + size) break;
    const Frame frame{static_cast<std::uint8_t>(bytes[3]), static_cast<std::uint8_t>(bytes[4]),
                      h2::read_number(bytes, 5, 4) & kNumberMax,
                      bytes.substr(h2::kFrameHeaderBytes, size)};
    if (!on_frame(frame))
      return close("invalid HTTP/2 frame of type " + std::to_string(frame.type));
    bytes.remove_prefix(h2::kFrameHeaderBytes + size);
  }
  receiving_ = false;
  buffered ? partial_frame_.erase(0, partial_frame_.size() - bytes.size())
           : partial_frame_.assign(bytes);
  resume();
  if (going_away_ && calls_.empty()) close("the server closed the connection");
}

bool BenchHttp2::on_frame(Frame frame) {
  if (!settings_seen_ && frame.type != h2::kSettings) return false;
  if ((continued_.stream != 0) != (frame.type == h2::kContinuation)) return false;
  const ByteView payload = frame.payload;
  switch (frame.type) {
    case h2::kData:
      return on_data(frame);
    case h2::kHeaders:
    case h2::kContinuation:
      return on_headers(frame);
    case h2::kSettings:
      return on_settings(frame);
    case h2::kReset:
      if (payload.size() != 4) return false;
      if (Call* call = find(frame.stream)) {
        const std::uint32_t code = h2::read_number(payload, 0, 4);
        abandon(*call, "the server reset the stream with code " + std::to_string(code),
                code == h2::kRefusedStream);
      }
      return true;
    case h2::kPing:
      if ((frame.flags & h2::kAck) == 0) write({h2::kPing, h2::kAck, 0, payload});
      return payload.size() == 8;
    case h2::kGoaway:
      if (payload.size() < 8) return false;
      on_goaway(h2::read_number(payload, 0, 4) & kNumberMax);
      return true;
    case h2::kWindowUpdate:
      if (payload.size() != 4) return false;
      if (Call* call = find(frame.stream); call != nullptr || frame.stream == 0) {
        (call != nullptr ? call->window : window_) += h2::read_number(payload, 0, 4) & kNumberMax;
      }
      return true;
    default:
      return frame.type != h2::kPushPromise;
  }
}

bool BenchHttp2::on_data(const Frame& frame) {
  unacknowledged_ += frame.payload.size();
  if (unacknowledged_ >= h2::kReceiveWindow / 2) {
    write_number(h2::kWindowUpdate, 0,
                 static_cast<std::uint32_t>(std::exchange(unacknowledged_, 0)));
  }
  ByteView data = frame.payload;
  if (frame.stream == 0 || !h2::remove_padding(frame.flags, data)) return false;
  Call* call = find(frame.stream);
  if (call == nullptr) return true;
  if (!call->started || call->response.body.size() + data.size() > h2::kReceiveWindow) return false;
  call->response.body.append(data);
  if ((frame.flags & h2::kEndStream) != 0) answer(*call);
  return true;
}

bool BenchHttp2::on_headers(Frame frame) {
  const bool complete = (frame.flags & h2::kEndHeaders) != 0;
  if (frame.type == h2::kContinuation) {
    if (frame.stream != continued_.stream || block_.size() > h2::kBlockBytesMax) return false;
    block_.append(frame.payload);
    if (!complete) return true;
    frame = std::exchange(continued_, {});
    frame.payload = block_;
  } else {
    if (frame.stream == 0 || !h2::remove_padding(frame.flags, frame.payload)) return false;
    if ((frame.flags & h2::kPriority) != 0) {
      if (frame.payload.size() < h2::kPriorityBytes) return false;
      frame.payload.remove_prefix(h2::kPriorityBytes);
    }
    if (!complete) {
      continued_ = frame;
      block_ = frame.payload;
      return true;
    }
  }
  Call* call = find(frame.stream);
  // The block of a finished call is decoded too, because it may change the table.
  if (call == nullptr) return headers_.decode(frame.payload, nullptr);
  if (!call->started || !headers_.decode(frame.payload, &call->response)) return false;
  if ((frame.flags & h2::kEndStream) != 0) answer(*call);
  return true;
}

bool BenchHttp2::on_settings(const Frame& frame) {
  if ((frame.flags & h2::kAck) != 0) return frame.payload.empty();
  if (frame.payload.size() % h2::kSettingBytes != 0) return false;
  if (!std::exchange(settings_seen_, true)) streams_max_ = kNumberMax;
  for (std::size_t at = 0; at < frame.payload.size(); at += h2::kSettingBytes) {
    const std::uint32_t name = h2::read_number(frame.payload, at, 2);
    const std::uint32_t value = h2::read_number(frame.payload, at + 2, 4);
    if (name == h2::kHeaderTableSize) headers_.set_table_bytes(value);
    if (name == h2::kMaxStreams) streams_max_ = value;
    if (name != h2::kInitialWindow) continue;
    for (const auto& call : calls_) {
      if (call) call->window += value - stream_window_;
    }
    stream_window_ = value;
  }
  write({h2::kSettings, h2::kAck});
  return true;
}

void BenchHttp2::on_goaway(std::uint32_t last_stream) {
  ready_ = false;
  going_away_ = true;
  for (std::uint32_t stream = first_stream_; stream < stream_of(calls_.size()); stream += 2) {
    Call* call = find(stream);
    if (call != nullptr && (stream > last_stream || !call->started)) {
      abandon(*call, "the server is closing the connection", true);
    }
  }
}

// All calls have the same deadline, so the oldest expires first.
void BenchHttp2::on_tick() {
  ++tick_;
  while (!calls_.empty() && tick_ - calls_.front()->tick > kDeadlineTicks) {
    Call& call = *calls_.front();
    if (call.started) write_number(h2::kReset, call.stream, h2::kCancel);
    abandon(call, "no response before the deadline");
  }
  resume();
}

void BenchHttp2::answer(Call& call) {
  if (!call.unsent.empty()) write_number(h2::kReset, call.stream, h2::kCancel);
  if (call.response.status == net::GrpcResponse::kNoStatus) {
    return abandon(call, "the response has no gRPC status");
  }
  const net::GrpcReply reply = call.response.take_reply(call.method);
  finish(call, {.outcome = reply.outcome,
                .text = reply.message,
                .not_found = call.method == net::GrpcMethod::kRange && reply.kvs.empty(),
                .ap_mode = reply.mode == Mode::kAp});
}

// A server does not execute a request that it refused or did not receive completely.
void BenchHttp2::abandon(Call& call, std::string_view why, bool refused) {
  finish(call, {refused || !call.unsent.empty() ? Outcome::kFailed : Outcome::kUnknown, why});
}

void BenchHttp2::finish(Call& call, const BenchReply& reply) {
  if (call.started) --open_;
  spare_.push_back(std::move(calls_[(call.stream - first_stream_) / 2]));
  for (; !calls_.empty() && !calls_.front(); first_stream_ += 2) calls_.pop_front();
  listener_.on_reply(call.id, reply);
}

void BenchHttp2::close(const std::string& why) {
  ready_ = false;
  stream_.reset();
  while (!calls_.empty()) abandon(*calls_.front(), why);
  listener_.on_closed({ErrorCode::kNotFound, at_.name() + ": " + why});
}

}  // namespace capstan::lab
