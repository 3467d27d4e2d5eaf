// The client's half of etcd's messages: requests out, replies in.
#pragma once

#include <string>

#include "core/api/request.h"
#include "core/util/result.h"
#include "net/client/grpc_client.h"
#include "net/grpc/grpc_messages.h"

namespace capstan::net {

// Each appends a whole gRPC message, prefix included.
void encode_etcd_request(const PutRequest& request, std::string& out);
void encode_etcd_request(const RangeRequest& request, std::string& out);
void encode_etcd_request(const DeleteRangeRequest& request, std::string& out);

// Fills what the message holds (header, pairs, counts) into `reply`. False: not such a message.
bool decode_etcd_reply(GrpcMethod method, ByteView protobuf, GrpcReply& reply);

// What the server has sent for one call.
struct GrpcResponse {
  static constexpr int kNoStatus = -1;

  std::string body;
  // From headers and trailers.
  int status = kNoStatus;
  std::string message, detail, write_id;
  std::string outcome, reason;
  Mode mode = Mode::kCp;

  void add_header(std::string_view name, std::string_view value);
  GrpcReply take_reply(GrpcMethod method);  // requires a status
  void clear();                             // keeps the memory
};

}  // namespace capstan::net
