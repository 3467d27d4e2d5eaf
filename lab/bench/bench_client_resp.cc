#include <hiredis.h>

#include <charconv>
#include <deque>
#include <utility>

#include "lab/bench/bench_client.h"
#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {
namespace {

BenchReply classify_resp(const redisReply& reply) {
  if (reply.type == REDIS_REPLY_ARRAY) {
    if (reply.elements == 0) return {.not_found = true};
    return {.text = {reply.element[0]->str, reply.element[0]->len}};
  }
  if (reply.type == REDIS_REPLY_NIL) return {.not_found = true};
  if (reply.type == REDIS_REPLY_INTEGER) return {.integer = reply.integer};
  const std::string_view text(reply.str, reply.len);
  if (reply.type != REDIS_REPLY_ERROR) return {.scalar = text};
  if (text.contains("refused: the counter has ")) return {.declined = true};
  return {.outcome = text.starts_with("UNKNOWN") ? Outcome::kUnknown : Outcome::kFailed,
          .text = text};
}

class RespBenchClient final : public BenchClient, private net::StreamEvents {
 public:
  RespBenchClient(net::Loop& loop, const BenchPlan& plan, const NodeAddress& at, Listener& listener)
      : loop_(loop), plan_(plan), at_(at), listener_(listener), timer_(loop) {
    stream_ = net::TcpStream::connect(loop, at.host, at.port, *this, at.tls ? plan.tls : nullptr);
    stream_->set_queue_bytes_max(SIZE_MAX);  // the in-flight limit bounds the queue
    // RESP cannot cancel one request, so a timeout ends the connection.
    timer_.every(plan.deadline / 10, [this] {
      if (!pending_.empty() && pending_.front().deadline <= loop_.now().monotonic) {
        close("no response before the deadline");
      }
    });
  }

  bool ready() const override { return ready_; }

  void send(std::uint32_t id, const BenchRequest& request) override {
    pending_.push_back({id, loop_.now().monotonic + plan_.deadline});
    if (!request.words.empty()) return write(request.words);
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
    Micros deadline = 0;
  };

  template <class Words = std::initializer_list<std::string_view>>
  void write(const Words& words) {
    const auto length = [this](char mark, std::size_t count) {
      char text[24] = {mark};
      const char* end = std::to_chars(text + 1, std::end(text), count).ptr;
      command_.append(text, static_cast<std::size_t>(end - text)).append("\r\n");
    };
    command_.clear();
    length('*', words.size());
    for (const std::string_view word : words) {
      length('$', word.size());
      command_.append(word).append("\r\n");
    }
    stream_->write(ByteView(command_));
  }

  void on_connect() override {
    plan_.user.empty() ? write({"PING"}) : write({"AUTH", plan_.user, password_.text()});
  }

  void on_bytes(ByteView bytes) override {
    redisReaderFeed(reader_.get(), bytes.data(), bytes.size());  // the next call reports its errors
    while (stream_) {
      void* parsed = nullptr;
      if (redisReaderGetReply(reader_.get(), &parsed) != REDIS_OK) return close(reader_->errstr);
      if (parsed == nullptr) return;
      const std::unique_ptr<void, void (*)(void*)> owner(parsed, freeReplyObject);
      const redisReply& raw = *static_cast<const redisReply*>(parsed);
      items_.clear();
      for (std::size_t i = 0; plan_.app != nullptr && i < raw.elements; ++i) {
        items_.emplace_back(raw.element[i]->str, raw.element[i]->len);
      }
      BenchReply reply = classify_resp(raw);
      reply.items = items_;
      deliver(reply);
    }
  }

  void deliver(const BenchReply& reply) {
    if (!ready_) {
      if (reply.outcome != Outcome::kOk) {
        const bool denied = reply.text.starts_with("NOAUTH") || reply.text.starts_with("WRONGPASS");
        if (denied && password_.fall_back()) return on_connect();
        return close(std::string(reply.text), denied ? ErrorCode::kInvalid : ErrorCode::kNotFound);
      }
      if (!plan_.consistency.empty() && !std::exchange(levels_sent_, true)) {
        return write({"CAPSTAN", "CONSISTENCY", to_text(plan_.consistency)});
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
    const Error error{code, at_.host_and_port() + ": " + why};
    ready_ = false;
    stream_.reset();
    for (const Pending& request : std::exchange(pending_, {})) {
      listener_.on_reply(request.id, {.outcome = Outcome::kUnknown, .text = error.context});
    }
    listener_.on_closed(error);
  }

  net::Loop& loop_;
  const BenchPlan& plan_;
  Password password_ = plan_.password;
  const NodeAddress& at_;
  Listener& listener_;
  net::Timer timer_;
  std::unique_ptr<redisReader, void (*)(redisReader*)> reader_{redisReaderCreate(),
                                                               redisReaderFree};
  std::unique_ptr<net::TcpStream> stream_;
  std::deque<Pending> pending_;
  std::string command_;
  std::vector<std::string_view> items_;
  bool ready_ = false;
  bool levels_sent_ = false;
};

}  // namespace

std::unique_ptr<BenchClient> connect_resp(net::Loop& loop, const BenchPlan& plan,
                                          const NodeAddress& at, BenchClient::Listener& listener) {
  return std::make_unique<RespBenchClient>(loop, plan, at, listener);
}

}  // namespace capstan::lab
