#include <hiredis.h>

#include <algorithm>
#include <charconv>
#include <deque>
#include <utility>

#include "lab/bench/bench_client.h"
#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {
namespace {

BenchReply classify_resp(const redisReply& reply) {
  if (reply.type == REDIS_REPLY_ARRAY && reply.elements > 0) {
    return {.text = {reply.element[0]->str, reply.element[0]->len}};
  }
  if (reply.type != REDIS_REPLY_ERROR) return {.not_found = reply.type == REDIS_REPLY_NIL};
  const std::string_view text(reply.str, reply.len);
  if (text.contains("refused: the counter has ")) return {.declined = true};
  return {.outcome = text.starts_with("UNKNOWN") ? Outcome::kUnknown : Outcome::kFailed,
          .text = text};
}

// The size of the complete status, integer or bulk string that begins `bytes`; otherwise 0.
std::size_t plain_resp_bytes(ByteView bytes) {
  if (bytes.starts_with("+OK\r\n")) return 5;
  if (!bytes.starts_with(':') && !bytes.starts_with('$')) return 0;
  std::uint32_t number = 0;
  const auto [end, error] = std::from_chars(bytes.begin() + 1, bytes.end(), number);
  const auto ends_line = [&](std::size_t at) {
    return at < bytes.size() && bytes.substr(at).starts_with("\r\n");
  };
  const auto line = static_cast<std::size_t>(end - bytes.begin());
  if (error != std::errc() || !ends_line(line)) return 0;
  if (bytes.front() == ':') return line + 2;
  return ends_line(line + 2 + number) ? line + 4 + number : 0;
}

class RespBenchClient final : public BenchClient, private net::StreamEvents {
 public:
  RespBenchClient(net::Loop& loop, const BenchPlan& plan, const BenchEndpoint& at,
                  Listener& listener)
      : plan_(plan), at_(at), listener_(listener), timer_(loop) {
    stream_ = net::TcpStream::connect(loop, at.host, at.port, *this, at.tls ? plan.tls : nullptr);
    stream_->set_queue_bytes_max(SIZE_MAX);  // the in-flight limit bounds the queue
    // RESP cannot cancel one request, so a timeout ends the connection.
    timer_.every(plan.deadline / kDeadlineTicks, [this] {
      ++tick_;
      if (!pending_.empty() && tick_ - pending_.front().tick > kDeadlineTicks) {
        close("no response before the deadline");
      }
    });
  }

  bool ready() const override { return ready_; }

  void send(std::uint32_t id, const BenchRequest& request) override {
    pending_.push_back({id, tick_});
    if (request.operation == BenchOperation::kHset)
      return write({"HSET", "hash", request.key, request.value});
    if (request.operation == BenchOperation::kZadd)
      return write({"ZADD", "zset", std::to_string(request.count), request.key});
    if (request.operation == BenchOperation::kIncr) return write({"INCR", request.key});
    const bool bounded = request.type == ValueType::kBounded;
    const bool siblings = request.type == ValueType::kSiblings;
    switch (request.action) {
      case WorkloadAction::kRead:
        if (request.type == ValueType::kSet) return write({"SMEMBERS", request.key});
        return write({bounded ? "BOUNDED.GET" : siblings ? "MV.GET" : "GET", request.key});
      case WorkloadAction::kDelete:
        return write({"DEL", request.key});
      case WorkloadAction::kIncrement:
        return write(
            {bounded ? "BOUNDED.ADD" : "INCRBY", request.key, std::to_string(request.count)});
      case WorkloadAction::kDecrement:
        return write(
            {bounded ? "BOUNDED.TAKE" : "DECRBY", request.key, std::to_string(request.count)});
      case WorkloadAction::kAdd:
        return write({"SADD", request.key, request.operand});
      default:
        if (siblings) return write({"MV.SET", request.key, request.value, request.operand});
        return write({"SET", request.key, request.value});
    }
  }

 private:
  struct Pending {
    std::uint32_t id = 0;
    std::uint64_t tick = 0;  // when it was sent
  };

  // The commands that follow the replies of one read are passed to the stream together.
  void write(std::initializer_list<std::string_view> words) {
    constexpr std::size_t kDigitsMax = 20, kFramingMax = kDigitsMax + 5;
    std::size_t room = out_size_ + kFramingMax;
    for (const std::string_view word : words) room += word.size() + kFramingMax;
    if (out_.size() < room) out_.resize(2 * room);
    char* at = out_.data() + out_size_;
    const auto end_line = [&] { at = std::copy_n("\r\n", 2, at); };
    const auto length = [&](char mark, std::size_t count) {
      *at++ = mark;
      at = std::to_chars(at, at + kDigitsMax, count).ptr;
      end_line();
    };
    length('*', words.size());
    for (const std::string_view word : words) {
      length('$', word.size());
      at = std::copy_n(word.data(), word.size(), at);
      end_line();
    }
    out_size_ = static_cast<std::size_t>(at - out_.data());
    if (!receiving_) flush();
  }

  void flush() {
    if (stream_ && out_size_ > 0) stream_->write(ByteView(out_.data(), out_size_));
    out_size_ = 0;
  }

  void on_connect() override {
    plan_.user.empty() ? write({"PING"}) : write({"AUTH", plan_.user, plan_.password});
  }

  // hiredis copies and allocates for each reply, so it gets only what is not plain and complete.
  void on_bytes(ByteView bytes) override {
    receiving_ = true;
    const bool between_replies = reader_->ridx < 0 && reader_->pos == reader_->len;
    while (between_replies && stream_) {
      const std::size_t size = plain_resp_bytes(bytes);
      if (size == 0) break;
      bytes.remove_prefix(size);
      deliver({});
    }
    if (stream_ && !bytes.empty()) parse(bytes);
    receiving_ = false;
    flush();
  }

  void parse(ByteView bytes) {
    redisReaderFeed(reader_.get(), bytes.data(), bytes.size());  // the next call reports its errors
    while (stream_) {
      void* parsed = nullptr;
      if (redisReaderGetReply(reader_.get(), &parsed) != REDIS_OK) return close(reader_->errstr);
      if (parsed == nullptr) return;
      const std::unique_ptr<void, void (*)(void*)> owner(parsed, freeReplyObject);
      deliver(classify_resp(*static_cast<const redisReply*>(parsed)));
    }
  }

  void deliver(const BenchReply& reply) {
    if (!ready_) {
      if (reply.outcome != Outcome::kOk) {
        const bool denied = reply.text.starts_with("NOAUTH") || reply.text.starts_with("WRONGPASS");
        return close(std::string(reply.text), denied ? ErrorCode::kInvalid : ErrorCode::kNotFound);
      }
      ready_ = true;
      return listener_.on_ready();
    }
    if (pending_.empty()) return close("unexpected reply " + std::string(reply.text));
    const std::uint32_t id = pending_.front().id;
    pending_.pop_front();
    listener_.on_reply(id, reply);
  }

  void on_close(net::CloseReason, const std::string& text) override { close(text); }

  void close(const std::string& why, ErrorCode code = ErrorCode::kNotFound) {
    const Error error{code, at_.name() + ": " + why};
    ready_ = false;
    stream_.reset();
    for (const Pending& request : std::exchange(pending_, {})) {
      listener_.on_reply(request.id, {.outcome = Outcome::kUnknown, .text = error.context});
    }
    listener_.on_closed(error);
  }

  const BenchPlan& plan_;
  const BenchEndpoint& at_;
  Listener& listener_;
  net::Timer timer_;
  std::unique_ptr<redisReader, void (*)(redisReader*)> reader_{redisReaderCreate(),
                                                               redisReaderFree};
  std::unique_ptr<net::TcpStream> stream_;
  std::deque<Pending> pending_;
  std::string out_;
  std::size_t out_size_ = 0;
  std::uint64_t tick_ = 0;
  bool ready_ = false, receiving_ = false;
};

}  // namespace

std::unique_ptr<BenchClient> connect_resp(net::Loop& loop, const BenchPlan& plan,
                                          const BenchEndpoint& at,
                                          BenchClient::Listener& listener) {
  return std::make_unique<RespBenchClient>(loop, plan, at, listener);
}

}  // namespace capstan::lab
