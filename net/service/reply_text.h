// The parts of a reply that every protocol writes as text: `capstan-*` metadata, HTTP headers,
// JSON.
#pragma once

#include <array>
#include <charconv>
#include <string>
#include <string_view>

#include "core/api/reply.h"
#include "net/service/handler.h"

namespace capstan::net {

// A short text on the stack.
class SmallText {
 public:
  void number(std::int64_t value) {
    end_ = std::to_chars(end_, text_.data() + text_.size(), value).ptr;
  }
  void letter(char c) {
    if (end_ != text_.data() + text_.size()) *end_++ = c;
  }
  std::string_view view() const {
    return {text_.data(), static_cast<std::size_t>(end_ - text_.data())};
  }

 private:
  std::array<char, 48> text_;
  char* end_ = text_.data();
};

// "n1:3:17"; empty for the id of nothing.
std::string write_id_text(const WriteId& id, const Handler& handler);

// The fields of a successful reply that its headers need.
struct ReplyMetadata {
  explicit ReplyMetadata(const Reply& reply)
      : write_id(reply.write_id),
        epoch(reply.epoch),
        age_at_least(reply.age_at_least),
        replicas_have(reply.replicas_have),
        replicas_all(reply.replicas_all),
        outcome(reply.outcome),
        mode(reply.mode),
        durability(reply.durability),
        session(reply.session) {}

  WriteId write_id;
  Epoch epoch;
  Micros age_at_least;
  int replicas_have, replicas_all;
  Outcome outcome;
  Mode mode;
  Durability durability;
  SharedBytes session;
};

struct ReplyText {
  ReplyText(const ReplyMetadata& reply, bool writes, const Handler& handler);
  ReplyText(const Reply& reply, bool writes, const Handler& handler)
      : ReplyText(ReplyMetadata(reply), writes, handler) {}
  std::string write_id;  // empty for reads
  SmallText replicas;    // "2/3"
  SmallText epoch;
  SmallText age;  // microseconds
};

}  // namespace capstan::net
