// The arena of one protobuf message; for net/grpc/grpc_messages.cc and net/grpc/grpc_replies.cc.
#pragma once

#include <google/protobuf/arena.h>

#include <array>

namespace capstan::net {

using google::protobuf::Arena;

// An arena whose first block is reused: a small request costs no allocation of its own but for long
// keys and values, and those are moved into the request.
class ScratchArena {
 public:
  ScratchArena() : arena_(block_.data(), block_.size()) {}
  Arena* get() { return &arena_; }

 private:
  alignas(16) std::array<char, 4096> block_;
  Arena arena_;
};

}  // namespace capstan::net
