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
#include <optional>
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

 protected:
  const redisReply* reply_;
};

class OwnedReply : public ReplyView {
 public:
  explicit OwnedReply(redisReply* reply);
  // Narrows the view to one element of an array.
  OwnedReply part(std::size_t index) &&;

 private:
  std::unique_ptr<redisReply, void (*)(void*)> owned_;
};

// The result has no type if `encoded` is not a whole reply.
OwnedReply parse_reply(ByteView encoded);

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
  // Calls CONFIG GET. Empty if the server refuses it or lacks the setting.
  std::optional<std::string> setting(ByteView name);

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

}  // namespace capstan::node::redis_copy
