// The messages of etcd's lock and election services, as protobuf and as JSON, to and from the
// vocabulary of net/service/service_call.h; beside net/grpc/grpc_messages.h, and as strict.
#pragma once

#include <string>

#include "core/util/result.h"
#include "core/util/types.h"
#include "net/grpc/grpc_messages.h"
#include "net/service/service_call.h"

namespace capstan::net {

// `method` is one of those services', or kSnapshot.
//   errors  kMalformed  not such a message
Result<ServiceRequest> decode_service_request(GrpcMethod method, ByteView bytes,
                                              Syntax syntax = {});

// Takes keys and values out of `reply`. The first appends a whole gRPC message, prefix included.
void encode_service_reply(GrpcMethod method, ServiceReply& reply, std::string& out);
std::string encode_service_json(GrpcMethod method, ServiceReply& reply);

}  // namespace capstan::net
