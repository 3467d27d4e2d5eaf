#include "net/http/http_server.h"

#include <algorithm>
#include <cstdio>
#include <deque>
#include <memory>
#include <optional>
#include <utility>

#include "core/util/ascii.h"
#include "core/util/check.h"
#include "net/http/http_reader.h"
#include "net/http/http_routes.h"

namespace capstan::net {

namespace {

class HttpSession final : public Session, public std::enable_shared_from_this<HttpSession> {
 public:
  HttpSession(DoorContext& context, std::function<void()> wake)
      : Session(context, std::move(wake)), last_active_(this->context().now) {}

  void receive(ByteView bytes) override;
  void produce(std::string& out, std::size_t room) override;
  bool finished() const override;
  bool full() const override;
  bool end_input() override;
  void shut() override;
  void tick() override;
  std::size_t requests_in_flight() const override { return pipe_.size(); }

 private:
  // A request that was routed, in order of arrival; `bytes` is its whole answer once it is there,
  // or what is left to send of one that goes on.
  struct Slot {
    std::uint64_t number = 0;
    bool ready = false;
    bool keep_alive = true;
    bool head = false;
    bool http_1_0 = false;  // has no chunks: a stream ends with the connection
    bool unbounded = false;
    bool upgraded = false;  // the stream has taken over the connection
    std::string bytes = {};
    std::string body = {};  // follows `bytes`, if it is too large to be copied there
    std::unique_ptr<HttpStream> stream = {};
    std::unique_ptr<HttpLater> later = {};  // until it is ready
  };

  void take_header(std::string_view name, std::string_view value);
  void take_event(const HttpEvent& event);
  void request_done();
  // Sends the last reply of this connection.
  void reject(int status, std::string_view why);
  bool charge_input();

  void parse();
  // A reply to HTTP/1.0 may end the connection, so later requests wait for it.
  bool takes_request() const {
    return pipe_.empty() || (pipe_.size() < kHttpPipelineMax && !pipe_.back().http_1_0);
  }
  void answer(std::uint64_t number, HttpReply reply);
  void take_later();
  bool take_chunk(Slot& slot);
  void send_replies(std::string& out, std::size_t room);
  void cancel_unbounded_waits();
  void update_account() { set_needs_reply(!pipe_.empty() && pipe_.front().bytes.empty()); }
  bool held_up() const { return complete_ || (!in_request_ && !unparsed_.empty()); }
  // Null unless the connection was upgraded.
  HttpStream* upgraded_stream() const {
    return !pipe_.empty() && pipe_.back().upgraded ? pipe_.back().stream.get() : nullptr;
  }
  void give_back() { give_buffer(std::exchange(budget_, 0)); }

  const std::unique_ptr<HttpReader> reader_ = HttpReader::for_requests(
      [this](std::string_view name, std::string_view value) { take_header(name, value); });
  std::string unparsed_;  // incomplete headers, or requests that arrived while the pipe was full
  // The request that is arriving.
  std::size_t header_bytes_ = 0;
  bool expects_continue_ = false;
  bool in_request_ = false;
  bool complete_ = false;  // waits for the memory budget
  bool input_ended_ = false;
  HttpRequest request_;
  std::size_t budget_ = 0;
  Micros request_since_ = 0;

  std::deque<Slot> pipe_;
  std::uint64_t next_number_ = 1;
  std::string continue_;                 // "100 Continue", ahead of everything
  std::size_t sent_ = 0;                 // of pipe_.front().bytes
  Micros last_active_ = 0;
  bool deaf_ = false;  // nothing more is parsed: the last answer is on its way
};

// ---- Bytes in -----------------------------------------------------------------------------------

void HttpSession::receive(ByteView bytes) {
  if (deaf_) return;
  last_active_ = context().now;
  unparsed_.append(bytes);
  parse();
  // A client that pipelines on and on without reading answers gets no more memory.
  const std::size_t body_max = http_body_bytes_max(context().options.request_bytes_max);
  if (unparsed_.size() > body_max + kHttpHeaderBytesMax) {
    ++context().counts.protocol_errors;
    deaf_ = true;
    unparsed_.clear();
  }
  wake();
}

// Parses request by request, and stops at a full pipe.
void HttpSession::parse() {
  ByteView input = unparsed_;
  while (!deaf_) {
    if (HttpStream* stream = upgraded_stream()) {
      stream->receive(std::exchange(input, {}));
      break;
    }
    if (complete_) {
      const bool is_probe = is_monitoring_target(reader_->head().target);
      if (!(is_probe ? account().admit_probe() : account().admit_request())) break;
      request_done();
      continue;
    }
    if (!in_request_) {
      // Empty lines between requests are allowed; they must not start the clock.
      input.remove_prefix(std::min(input.find_first_not_of("\r\n"), input.size()));
      if (input.empty() || !takes_request()) break;
      in_request_ = true;
      request_since_ = context().now;
    }
    const HttpEvent event = reader_->next(input);
    if (event.kind == HttpEvent::Kind::kNeedMore) break;
    take_event(event);
  }
  unparsed_.erase(0, unparsed_.size() - input.size());
  if (!deaf_ && !charge_input()) reject(503, "too many requests");
  if (deaf_) unparsed_.clear();
  trim_buffer(unparsed_);
}

// Charges all input that this connection holds to the node's budget.
bool HttpSession::charge_input() {
  const HttpStream* stream = upgraded_stream();
  const std::size_t held = unparsed_.size() + header_bytes_ + request_.body.size() +
                           (stream != nullptr ? stream->buffered() : 0);
  if (held > budget_ && !take_buffer(held - budget_)) return false;
  if (held < budget_) give_buffer(budget_ - held);
  budget_ = held;
  return true;
}

void HttpSession::take_header(std::string_view name, std::string_view value) {
  header_bytes_ += value.size();
  request_.add_header(name, value);
  if (name == "expect") expects_continue_ = ascii_lower(value) == "100-continue";
}

void HttpSession::take_event(const HttpEvent& event) {
  if (event.kind == HttpEvent::Kind::kError) return reject(event.status, event.text);
  complete_ = event.kind == HttpEvent::Kind::kEnd;
  if (complete_) return;
  const HttpHead& head = reader_->head();
  const std::size_t body_max = http_body_bytes_max(context().options.request_bytes_max);
  if (head.content_length > body_max || request_.body.size() + event.text.size() > body_max) {
    return reject(413, http_limit_text("body", body_max));
  }
  request_.body.append(event.text);
  if (std::exchange(expects_continue_, false) && pipe_.empty() && !head.http_1_0) {
    continue_ = "HTTP/1.1 100 Continue\r\n\r\n";
  }
}

void HttpSession::request_done() {
  give_back();
  const HttpHead& head = reader_->head();
  request_.method = head.method;
  request_.set_target(head.target);
  request_.websocket.possible = head.method == "GET" && head.keep_alive && !head.http_1_0;
  request_.arrival = arrival();
  request_.caller = caller(std::move(request_.caller.token));
  HttpRequest request = std::exchange(request_, {});
  header_bytes_ = 0;
  in_request_ = complete_ = false;
  ++context().counts.http_requests;

  const std::uint64_t number = next_number_++;
  pipe_.push_back({.number = number,
                   .keep_alive = head.keep_alive,
                   .head = request.method == "HEAD",
                   .http_1_0 = head.http_1_0});
  if (!head.keep_alive) deaf_ = true;
  const auto charge = account().begin_request(request.body.size(), request.method == "POST");
  update_account();
  route_http(context(), std::move(request),
             [weak = weak_from_this(), number, charge](HttpReply reply) {
               const auto self = weak.lock();
               if (!self) return;
               self->account().end_request(charge, reply.body.size());
               self->answer(number, std::move(reply));
             });
}

// ---- Bytes out ----------------------------------------------------------------------------------

void HttpSession::reject(int status, std::string_view why) {
  if (deaf_) return;
  ++context().counts.protocol_errors;
  give_back();
  std::exchange(request_, {});  // an assignment would keep the memory of the body
  deaf_ = true;
  if (HttpStream* stream = upgraded_stream()) return stream->stop();
  pipe_.push_back({.number = next_number_++, .keep_alive = false});
  answer(pipe_.back().number, text_reply(status, std::string(why) + '\n'));
}

void HttpSession::answer(std::uint64_t number, HttpReply reply) {
  // Numbers in the pipe are consecutive.
  if (pipe_.empty() || number < pipe_.front().number || number > pipe_.back().number) return;
  Slot& slot = pipe_[static_cast<std::size_t>(number - pipe_.front().number)];
  CAPSTAN_ASSERT(!slot.ready);
  const auto ready = [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->wake();
  };
  slot.unbounded = reply.unbounded;
  if (reply.later != nullptr) {
    slot.later = std::move(reply.later);
    slot.later->on_ready(ready);
    return wake();
  }
  slot.ready = true;
  slot.bytes = "HTTP/1.1 " + std::to_string(reply.status) + ' ';
  slot.bytes += http_status_phrase(reply.status);
  slot.upgraded = reply.status == 101 && reply.stream != nullptr;
  if (!slot.upgraded) slot.bytes += "\r\nContent-Type: " + reply.content_type;
  if (slot.upgraded) {
    slot.bytes += "\r\n";
  } else if (reply.stream != nullptr && slot.http_1_0) {
    slot.bytes += "\r\n";
    slot.keep_alive = false;
    deaf_ = true;
  } else if (reply.stream != nullptr) {
    slot.bytes += "\r\nTransfer-Encoding: chunked\r\n";
  } else {
    slot.bytes += "\r\nContent-Length: " + std::to_string(reply.body.size()) + "\r\n";
  }
  slot.bytes += reply.headers;
  if (slot.keep_alive && slot.http_1_0) slot.bytes += "Connection: keep-alive\r\n";
  if (!slot.keep_alive) slot.bytes += "Connection: close\r\n";
  slot.bytes += "\r\n";
  constexpr std::size_t kCopiedBytesMax = std::size_t{64} << 10;
  if (!slot.head && reply.body.size() > kCopiedBytesMax) {
    slot.body = std::move(reply.body);
  } else if (!slot.head) {
    slot.bytes += reply.body;
  }
  hold_output(slot.bytes);
  if (!slot.body.empty()) hold_output(slot.body);
  update_account();
  if (reply.stream != nullptr && !slot.head) {
    slot.stream = std::move(reply.stream);
    slot.stream->on_ready(ready);
  }
  wake();
}

// Answers that are there by now.
void HttpSession::take_later() {
  for (Slot& slot : pipe_) {
    if (slot.later == nullptr) continue;
    std::optional<HttpReply> reply = slot.later->take();
    if (!reply) continue;
    slot.later.reset();
    answer(slot.number, std::move(*reply));
  }
}

// The next chunk of an answer that goes on; false: nothing now.
bool HttpSession::take_chunk(Slot& slot) {
  update_account();
  if (!account().admit_output()) return false;
  std::optional<std::string> piece = slot.stream->next();
  if (slot.stream->broken()) {
    deaf_ = true;
    pipe_.clear();
    return false;
  }
  if (!piece && !slot.stream->ended()) return false;
  const bool chunked = !slot.http_1_0 && !slot.upgraded;
  if (piece && !chunked) {
    slot.bytes = std::move(*piece);
  } else if (piece && !piece->empty()) {
    char size[20];
    slot.bytes.assign(
        size, static_cast<std::size_t>(std::snprintf(size, sizeof size, "%zx\r\n", piece->size())));
    slot.bytes += *piece + "\r\n";
  }
  if (slot.stream->ended()) {
    if (chunked) slot.bytes += "0\r\n\r\n";
    if (slot.upgraded) deaf_ = true;
    slot.stream.reset();
  }
  hold_output(slot.bytes);
  return true;
}

void HttpSession::produce(std::string& out, std::size_t room) {
  take_later();
  if (input_ended_) cancel_unbounded_waits();
  out += std::exchange(continue_, {});
  send_replies(out, room);
  update_account();
  if (held_up()) parse();
}

void HttpSession::send_replies(std::string& out, std::size_t room) {
  const std::size_t end = out.size() + room;
  while (out.size() < end && !pipe_.empty() && pipe_.front().ready) {
    Slot& slot = pipe_.front();
    const ByteView rest = ByteView(slot.bytes).substr(sent_, end - out.size());
    out.append(rest);
    sent_ += rest.size();
    if (sent_ < slot.bytes.size()) return;
    release_output(std::exchange(sent_, 0));
    std::string().swap(slot.bytes);
    if (!slot.body.empty()) {
      slot.bytes.swap(slot.body);
      continue;
    }
    if (slot.stream != nullptr) {
      if (!take_chunk(slot)) return;
      continue;
    }
    last_active_ = context().now;
    pipe_.pop_front();
  }
}

bool HttpSession::finished() const {
  return pipe_.empty() && (deaf_ || (input_ended_ && !held_up()));
}

// Reading continues during a watch or a lock, so that the end of the connection cancels it.
bool HttpSession::full() const {
  return held_up() && unparsed_.size() > kHttpHeaderBytesMax &&
         (pipe_.empty() || !pipe_.front().unbounded);
}

bool HttpSession::end_input() {
  input_ended_ = true;
  cancel_unbounded_waits();
  return true;
}

// The client may be gone, so it must not go on to acquire a lock.
void HttpSession::cancel_unbounded_waits() {
  const auto first = std::ranges::find_if(pipe_, &Slot::unbounded);
  if (first == pipe_.end()) return;
  for (auto slot = first; slot != pipe_.end(); ++slot) {
    release_output(slot->bytes.size() + slot->body.size());
  }
  pipe_.erase(first, pipe_.end());
  deaf_ = true;
}

void HttpSession::shut() {
  deaf_ = true;
  unparsed_.clear();
  give_back();
  for (Slot& slot : pipe_) {
    slot.keep_alive = false;
    if (slot.stream != nullptr) slot.stream->stop();
    if (slot.later != nullptr) slot.later->stop();
  }
  wake();
}

void HttpSession::tick() {
  const Micros now = context().now;
  const DoorOptions& options = context().options;
  if (deaf_) return;
  if (complete_ || account().waits_for_input()) request_since_ = now;  // the node is the cause
  if (in_request_ && pipe_.size() < kHttpPipelineMax &&
      now - request_since_ > options.http_request_timeout) {
    reject(408, "timed out reading the request");
  } else if (!in_request_ && pipe_.empty() && now - last_active_ > options.http_idle_timeout) {
    deaf_ = true;
    wake();
  }
}

}  // namespace

std::shared_ptr<Session> make_http_session(DoorContext& context, std::function<void()> wake) {
  return std::make_shared<HttpSession>(context, std::move(wake));
}

}  // namespace capstan::net
