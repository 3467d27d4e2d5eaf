// Finds the end of each reply in the bytes that a node sends to a Redis client (RESP2 and RESP3).
//
// Invariant: the memory is bounded, whatever the size of a reply.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/util/types.h"

namespace capstan::lab {

struct RedisReply {
  enum class Kind : std::uint8_t { kStatus, kError, kString, kNumber, kNull, kAggregate };
  Kind kind = Kind::kNull;
  std::vector<std::string> values = {};  // the beginnings of the first scalars, at any depth
  bool is_shortened = false;

  std::string text() const;  // printable, such as `OK`, `"abc"` or `[a b ...]`
};

class RedisReplyReader {
 public:
  // Removes bytes from the front of `bytes`, up to the end of one reply. nullopt: it continues.
  std::optional<RedisReply> read(ByteView& bytes);

 private:
  void end_line();
  void add_value(ByteView bytes);

  RedisReply reply_;
  std::string line_;
  std::uint64_t elements_left_ = 1;
  std::uint64_t string_bytes_left_ = 0;  // with its line end
  bool is_first_ = true, keeps_string_ = false;
};

}  // namespace capstan::lab
