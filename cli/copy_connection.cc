#include "cli/copy_connection.h"

#include <hiredis.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "core/util/check.h"

namespace capstan::node::redis_copy {
namespace {

// hiredis moves its unread input after each KiB that it parses, so it gets small pieces.
constexpr std::size_t kFeedBytes = 4 << 10;
constexpr std::size_t kFlushBytes = 32 << 10;

constexpr auto kServerErrors =
    std::to_array<ByteView>({"BUSY", "CLUSTERDOWN", "DENIED", "LOADING", "MASTERDOWN", "MISCONF",
                             "NOREPLICAS", "OOM", "READONLY", "STALE", "UNKNOWN"});

void append_length(std::string& out, char kind, std::size_t length) {
  std::array<char, 24> line{kind};
  char* end = std::to_chars(&line[1], &line[21], length).ptr;
  *end++ = '\r';
  *end++ = '\n';
  out.append(line.data(), static_cast<std::size_t>(end - line.data()));
}

bool has_type(const redisReply* reply, int type) { return reply != nullptr && reply->type == type; }

}  // namespace

bool ReplyView::is_error() const { return has_type(reply_, REDIS_REPLY_ERROR); }
bool ReplyView::is_error(ByteView code) const {
  return is_error() && text().substr(0, text().find(' ')) == code;
}
bool ReplyView::is_text() const {
  return has_type(reply_, REDIS_REPLY_STRING) || has_type(reply_, REDIS_REPLY_STATUS);
}
bool ReplyView::is_integer() const { return has_type(reply_, REDIS_REPLY_INTEGER); }
bool ReplyView::is_array() const { return has_type(reply_, REDIS_REPLY_ARRAY); }
ByteView ReplyView::text() const {
  return is_text() || is_error() ? ByteView(reply_->str, reply_->len) : ByteView();
}
std::int64_t ReplyView::integer() const { return is_integer() ? reply_->integer : 0; }
std::size_t ReplyView::size() const { return is_array() ? reply_->elements : 0; }
ReplyView ReplyView::operator[](std::size_t index) const {
  return ReplyView(index < size() ? reply_->element[index] : nullptr);
}

ReplyView ReplyView::field(ByteView name) const {
  std::size_t at = 0;
  while (at < size() && (*this)[at].text() != name) at += 2;
  return (*this)[at + 1];
}

Words ReplyView::words() const {
  Words words;
  words.reserve(size());
  for (std::size_t i = 0; i < size(); ++i) words.emplace_back((*this)[i].text());
  return words;
}

std::unexpected<Error> ReplyView::error() const {
  return fail(ErrorCode::kInvalid, std::string(is_error() ? text() : "unexpected reply"));
}

OwnedReply::OwnedReply(redisReply* reply) : ReplyView(reply), owned_(reply, freeReplyObject) {}

OwnedReply OwnedReply::part(std::size_t index) && {
  CAPSTAN_ASSERT(index < size());
  reply_ = reply_->element[index];
  return std::move(*this);
}

OwnedReply parse_reply(ByteView encoded) {
  redisReader* reader = redisReaderCreate();
  void* reply = nullptr;
  for (std::size_t at = 0; at < encoded.size() && reply == nullptr; at += kFeedBytes) {
    const ByteView piece = encoded.substr(at, kFeedBytes);
    redisReaderFeed(reader, piece.data(), piece.size());
    if (redisReaderGetReply(reader, &reply) != REDIS_OK) break;
  }
  redisReaderFree(reader);
  return OwnedReply(static_cast<redisReply*>(reply));
}

Connection::Connection(net::Loop& loop, const Url& url, std::shared_ptr<net::TlsContext> tls,
                       Micros timeout)
    : loop_(loop), timeout_(timeout), timer_(loop), reader_(redisReaderCreate(), redisReaderFree) {
  stream_ = net::TcpStream::connect(loop, url.host, static_cast<std::uint16_t>(url.port), *this,
                                    std::move(tls));
  stream_->set_queue_bytes_max(SIZE_MAX);  // the caller bounds its pipeline
}

void Connection::send(Head head, std::span<const std::string> tail) { encode(head, tail); }
void Connection::send_views(std::span<const ByteView> command) { encode(command, {}); }

void Connection::encode(std::span<const ByteView> head, std::span<const std::string> tail) {
  ++outstanding_;
  if (!failure_.empty()) return;
  const auto append = [this](ByteView word) {
    append_length(output_, '$', word.size());
    output_.append(word).append("\r\n");
  };
  append_length(output_, '*', head.size() + tail.size());
  std::ranges::for_each(head, append);
  std::ranges::for_each(tail, append);
  if (output_.size() >= kFlushBytes) flush();
}

void Connection::flush() {
  if (output_.empty() || !failure_.empty()) return;
  stream_->write(std::exchange(output_, {}));
  if (stream_->connected()) stream_->flush();
}

OwnedReply Connection::read() {
  CAPSTAN_ASSERT(outstanding_ > 0);
  --outstanding_;
  while (failure_.empty()) {
    void* parsed = nullptr;
    if (redisReaderGetReply(reader_.get(), &parsed) != REDIS_OK) {
      failure_ = "the reply is not in the Redis protocol: " + std::string(reader_->errstr);
    } else if (parsed != nullptr) {
      OwnedReply reply(static_cast<redisReply*>(parsed));
      const auto matches = [&](ByteView code) { return reply.is_error(code); };
      if (reply.is_error() && std::ranges::any_of(kServerErrors, matches)) failure_ = reply.text();
      return reply;
    } else if (!input_.empty()) {
      redisReaderFeed(reader_.get(), input_.front().data(), input_.front().size());
      bytes_read_ += input_.front().size();
      input_.pop_front();
    } else if (!ended_.empty()) {
      failure_ = ended_;
    } else {
      await_input();
    }
  }
  return parse_reply("-" + failure_ + "\r\n");
}

OwnedReply Connection::call(Head head, std::span<const std::string> tail) {
  CAPSTAN_ASSERT(outstanding_ == 0);
  send(head, tail);
  return read();
}

Status Connection::acknowledge(std::size_t count) {
  Status status;
  while (count-- > 0) {
    const OwnedReply reply = read();
    if (status && reply.is_error()) status = reply.error();
    for (std::size_t i = 0; status && i < reply.size(); ++i) {
      if (reply[i].is_error()) status = reply[i].error();
    }
  }
  return status;
}

std::optional<std::string> Connection::setting(ByteView name) {
  const OwnedReply reply = call({"CONFIG", "GET", name});
  return reply[1].is_text() ? std::optional<std::string>(reply[1].text()) : std::nullopt;
}

void Connection::await_input() {
  flush();
  timer_.start(timeout_, [this] {
    if (input_.empty()) ended_ = "no response within --timeout";
    loop_.stop();
  });
  while (input_.empty() && ended_.empty()) loop_.run();
  timer_.cancel();
}

void Connection::on_bytes(ByteView bytes) {
  for (std::size_t at = 0; at < bytes.size(); at += kFeedBytes) {
    input_.emplace_back(bytes.substr(at, kFeedBytes));
  }
  loop_.stop();
}

void Connection::on_close(net::CloseReason why, const std::string& text) {
  ended_ =
      why == net::CloseReason::kEnd || text.empty() ? "the server closed the connection" : text;
  loop_.stop();
}

}  // namespace capstan::node::redis_copy
