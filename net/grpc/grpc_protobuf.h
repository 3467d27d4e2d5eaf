// What the codecs of etcd's messages share: reading and writing a message, and the parts that occur
// in many. For net/grpc_*.cc.
#pragma once

#include <array>
#include <string>

#include "core/api/reply.h"
#include "core/util/result.h"
#include "core/util/types.h"
#include "net/grpc/grpc_messages.h"
#include "net/schema/kv.pb.h"
#include "net/schema/rpc.pb.h"

namespace capstan::net {

// Creates a message whose fields are also allocated in `arena`. Arena::CreateMessage does this only
// in old protobuf versions, and Arena::Create only in new ones.
template <class M>
M* new_message(google::protobuf::Arena* arena) {
  return M::default_instance().New(arena);
}

// A message in an arena whose first block is on the stack: a small message costs no allocation of
// its own but for long keys and values, and those are moved.
template <class M>
class Scratch {
 public:
  Scratch() : arena_(block_.data(), block_.size()), message_(new_message<M>(&arena_)) {}
  M& operator*() { return *message_; }
  M* operator->() { return message_; }

 private:
  alignas(16) std::array<char, 4096> block_;
  google::protobuf::Arena arena_;
  M* message_;
};

// This thread's message of type M, with the contents of its last use. It saves the setup of an
// arena, which dominates a small get or put. Its memory stays allocated, so it is only for payloads
// of at most kReusedBytesMax.
inline constexpr std::size_t kReusedBytesMax = 4096;
template <class M>
M& reused_message() {
  static thread_local M message;
  return message;
}

// errors  kMalformed  with what is wrong; JSON with the library's own account of it
// JSON must have passed check_json_limits().
Status parse_message(google::protobuf::Message& message, ByteView bytes, Syntax syntax = {});

// Appends a gRPC message: prefix and bytes. `bytes` is what ByteSizeLong() has just said.
void append_message(const google::protobuf::Message& message, std::size_t bytes, std::string& out);
std::string as_json(const google::protobuf::Message& message);

void fill(etcdserverpb::ResponseHeader& to, const ReplyHeader& header);
void fill(mvccpb::KeyValue& to, KeyValue& kv);  // takes key and value out of it

}  // namespace capstan::net
