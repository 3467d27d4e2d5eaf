// The Redis protocol as text: requests out of a stream of bytes, replies into one (RESP2 and
// RESP3).
//
// Source  redis.io, "Redis serialization protocol specification"; the texts of errors are
// Redis 7.0's.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/util/limits.h"
#include "core/util/types.h"
#include "datatypes/glob.h"
#include "net/service/resp_stats.h"

namespace capstan::net {

inline constexpr std::size_t kRespArgsMax = 1'000'000;       // of one request
inline constexpr std::size_t kRespLineBytesMax = 64 * 1024;  // typed by a person

// Skips the rest of a request that exceeds a limit, without buffering it.
class RespDiscard {
 public:
  explicit RespDiscard(std::int64_t args = 0) : args_left_(args) {}

  bool done() const { return args_left_ == 0 && bytes_left_ == 0; }
  // Returns how many of `bytes` it has used, or nullopt if they are malformed.
  std::optional<std::size_t> consume(ByteView bytes);

 private:
  std::int64_t args_left_;
  std::uint64_t bytes_left_ = 0;  // of the current argument and its line end
};

// The request at the beginning of a stream, if all of it is there.
class RespRequest {
 public:
  // After kTooLarge, the stream continues behind size() bytes and what discard() consumes.
  enum class Found { kNothing, kRequest, kTooLarge, kError };
  // Views into `bytes`, but for what a person typed; valid until the next call. A request without
  // arguments asks nothing and gets no answer.
  //   bytes_max  of one argument
  //   total_max  of all arguments; their encoding may take as much again
  //   cost  a look at each argument's length, repeated until the last byte is there
  Found read(ByteView bytes, std::size_t bytes_max = kRequestBytesMax,
             std::size_t total_max = kRequestBytesMax);

  const std::vector<ByteView>& args() const { return args_; }
  std::size_t size() const { return size_; }           // bytes it takes in the stream
  const std::string& error() const { return error_; }  // afterwards the stream makes no sense
  RespDiscard discard() const { return discard_; }
  // Keeps no memory for as many arguments as few requests have.
  void trim() {
    if (args_.capacity() > 1000) args_ = std::vector<ByteView>();
  }

 private:
  Found read_array(ByteView bytes, std::size_t bytes_max, std::size_t total_max);
  Found read_line(ByteView bytes);
  Found fail(std::string why);
  Found too_large(std::string why, std::size_t used, std::int64_t args_left);

  std::vector<ByteView> args_;
  std::vector<std::string> typed_;
  std::size_t size_ = 0;
  std::string error_;
  RespDiscard discard_;
};

// Appends replies in the protocol's version 2 or 3.
class RespWriter {
 public:
  // `stats` is null unless the replies go to a client.
  RespWriter(std::string& out, int version, RespStats* stats = nullptr)
      : out_(out), version_(version), stats_(stats) {}

  // The command has looked for keys to read.
  void count_lookup(bool found) {
    if (stats_ != nullptr) ++(found ? stats_->hits : stats_->misses);
  }

  void simple(ByteView text);  // on one line
  void error(ByteView text);   // begins with a word in capitals; line ends become spaces
  // The error of a limit that Redis lacks. A script must not continue after it.
  void limit_error(ByteView text) {
    error(text);
    over_limit_ = true;
  }
  bool over_limit() const { return over_limit_; }
  void number(std::int64_t value);
  void real(double value);
  void bulk(ByteView bytes);
  void verbatim(ByteView text);  // text for people; a bulk string in version 2
  void raw(ByteView reply) { out_ += reply; }  // already in this protocol version
  void adopt(std::string&& reply);             // as raw(), but a long one delays no other client
  void null();
  void null_array();
  void array(std::size_t count);  // as many replies follow
  void map(std::size_t count);    // as many pairs of replies follow
  void set(std::size_t count);
  void push(std::size_t count);  // what nobody has asked for
  int version() const { return version_; }

 private:
  void head(char type, std::int64_t count);
  std::string& out_;
  const int version_;
  RespStats* const stats_;
  bool over_limit_ = false;
};

}  // namespace capstan::net
