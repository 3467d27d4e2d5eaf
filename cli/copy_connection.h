// A pipelined RESP2 client. read() runs the loop, so other connections make progress meanwhile.
//
// A failure is final. It is a lost connection, a timeout, malformed input, or an error reply that
// concerns the server and not the command. Every later reply is then an error with that text, so a
// caller needs to check failure() only before it draws a conclusion from an error.
//
// Invariant: read() is called at most once for each send().
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <initializer_list>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "core/util/url.h"
#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"

// NOLINTBEGIN(readability-identifier-naming): the names of hiredis
struct redisReader;
struct redisReply;
// NOLINTEND(readability-identifier-naming)

namespace capstan::node::redis_copy {

using Words = std::vector<std::string>;
using Head = std::initializer_list<ByteView>;

// A reply or a part of one. An accessor returns an empty value if the reply has another type.
class ReplyView {
 public:
  explicit ReplyView(const redisReply* reply) : reply_(reply) {}

  bool is_error() const;
  bool is_error(ByteView code) const;  // the first word, such as "WRONGTYPE"
  bool is_text() const;
  bool is_integer() const;
  bool is_array() const;
  ByteView text() const;
  std::int64_t integer() const;
  std::size_t size() const;
  ReplyView operator[](std::size_t index) const;
  ReplyView field(ByteView name) const;  // in an array of names and values
  Words words() const;
  // Describes a reply that has the wrong type.
  std::unexpected<Error> error() const;

 private:
  const redisReply* reply_;
};

class OwnedReply : public ReplyView {
 public:
  explicit OwnedReply(redisReply* reply);

 private:
  std::unique_ptr<redisReply, void (*)(void*)> owned_;
};

class Connection final : private net::StreamEvents {
 public:
  // `timeout` limits each wait without input. `tls` is null for plaintext.
  Connection(net::Loop& loop, const Url& url, std::shared_ptr<net::TlsContext> tls, Micros timeout);

  // Queues the command that consists of `head` and `tail`.
  void send(Head head, std::span<const std::string> tail = {});
  void send_views(std::span<const ByteView> command);
  void flush();
  OwnedReply read();
  // Requires that no reply is outstanding.
  OwnedReply call(Head head, std::span<const std::string> tail = {});
  // Reads `count` replies. Returns the first error, which may be within the reply of EXEC.
  Status acknowledge(std::size_t count);

  std::size_t outstanding() const { return outstanding_; }
  std::uint64_t bytes_read() const { return bytes_read_; }
  const std::string& failure() const { return failure_; }  // empty: none

 private:
  void encode(std::span<const ByteView> head, std::span<const std::string> tail);
  void await_input();
  void on_bytes(ByteView bytes) override;
  void on_close(net::CloseReason why, const std::string& text) override;

  net::Loop& loop_;
  Micros timeout_;
  net::Timer timer_;
  std::unique_ptr<net::TcpStream> stream_;
  std::unique_ptr<redisReader, void (*)(redisReader*)> reader_;
  std::string output_;
  std::deque<std::string> input_;
  std::string ended_;  // becomes the failure when the input is used up
  std::string failure_;
  std::size_t outstanding_ = 0;
  std::uint64_t bytes_read_ = 0;
};

// Chooses the COUNT of successive pages, so that each has about kPageBytes of replies.
class PageSize {
 public:
  static constexpr std::uint64_t kPageBytes = 2 << 20;
  static constexpr std::uint64_t kCountMax = 2'000;

  std::size_t count() const { return count_; }
  std::string text() const { return std::to_string(count_); }
  void observe(std::uint64_t bytes);
  // Calls `request` for one page. After an error it tries smaller pages, because a server can limit
  // the size of a reply. count() keeps the size of that page until the next call.
  template <class Request>
  OwnedReply fetch(const Connection& connection, const Request& request) {
    if (fetched_bytes_ > 0) observe(fetched_bytes_);
    for (;; count_ = (count_ + 7) / 8) {
      const std::uint64_t before = connection.bytes_read();
      OwnedReply page = request();
      fetched_bytes_ = connection.bytes_read() - before;
      if (!page.is_error() || count_ == 1) return page;
    }
  }

 private:
  std::size_t count_ = 8;
  std::uint64_t fetched_bytes_ = 0;
};

}  // namespace capstan::node::redis_copy
