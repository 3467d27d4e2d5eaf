// etcd's messages, as protobuf and as JSON, to and from the vocabulary of core/api/request.h. The
// one place of the server that names protobuf; the JSON side is protobuf's own mapping, which is
// also what etcd's gateway speaks (bytes in base64, 64-bit numbers as strings, zero values left
// out).
//
// Decoding never trusts a length, is bounded in depth, skips unknown fields of protobuf and refuses
// unknown fields of JSON unless their value is empty.
#pragma once

#include <cstdint>
#include <string>
#include <variant>

#include "core/api/range_stream.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/api/watch.h"
#include "core/util/limits.h"
#include "core/util/result.h"
#include "core/util/types.h"
#include "net/service/method.h"

namespace capstan::net {

// etcd's own bound on what it receives: the request limit and half a MiB for everything around it.
constexpr std::size_t grpc_message_bytes_max(std::size_t request_bytes_max) {
  return request_bytes_max + 512 * 1024;
}
// For streams, which carry no values to store.
inline constexpr std::size_t kGrpcMessageBytesMax = grpc_message_bytes_max(kRequestBytesMax);

// grpc's own words for a message of more.
std::string too_large_text(std::size_t bytes, std::size_t limit = kGrpcMessageBytesMax);

// "/etcdserverpb.KV/Put" -> kPut.
GrpcMethod grpc_method_of(std::string_view path);
std::string_view grpc_path_of(GrpcMethod method);  // "" of kUnknown
// "/v3/kv/put" -> kPut.
GrpcMethod gateway_method_of(std::string_view path);

constexpr bool is_of_services(GrpcMethod method) { return method >= GrpcMethod::kLock; }
// Whether the method is served by a ServiceCall (net/service/service_call.h).
constexpr bool is_service_call(GrpcMethod method) {
  return is_of_services(method) || method == GrpcMethod::kSnapshot ||
         method == GrpcMethod::kDowngrade;
}

enum class Syntax : std::uint8_t { kProtobuf, kJson };

// `method` is one whose requests are answered one by one: any that this build knows but the
// streams, kHealthCheck and those of the services.
//   errors  kMalformed  not such a message
//           kInvalid    a message that asks for what cannot be: the context is the sentence
Result<RequestBody> decode_etcd_request(GrpcMethod method, ByteView bytes, Syntax syntax = {});

// The answer of a reply that is ok. Takes keys and values out of `reply` rather than copy them.
// The first appends a whole gRPC message, prefix included. False: it would be larger than protobuf
// can write, 2 GiB.
bool encode_etcd_reply(GrpcMethod method, Reply& reply, std::string& out);
std::string encode_etcd_json(GrpcMethod method, Reply& reply);

// The answer to a range in parts, without a prefix: a head, a row for each key, a tail. A
// row takes key and value out of `kv`.
std::string range_head(const ReplyHeader& header);
std::size_t range_row_bytes(const KeyValue& kv, std::size_t value_bytes);
void append_range_row(KeyValue& kv, std::string& out);
std::string range_tail(bool more, std::int64_t count);
// Appends gRPC messages of RangeStream, about 1 MiB each, and takes the keys and values out of
// `slice`. Only the last message of the last slice gets the header.
void encode_range_slice(const ReplyHeader& header, RangeStream::Slice& slice, std::string& out);
std::string range_head_json(const ReplyHeader& header);
std::string range_row_json(KeyValue& kv);
std::string range_tail_json(bool more, std::int64_t count);

// gRPC's health protocol: there is one service, "". False: the message asks for another.
Result<bool> asks_health_of_all(ByteView protobuf);  // kMalformed
enum class HealthStatus : std::uint8_t { kUnknown, kServing, kNotServing, kServiceUnknown };
void encode_health(HealthStatus status, std::string& out);

// What a client says on a stream of watches.
struct CancelWatch {
  std::int64_t id = 0;
};
struct AskProgress {};
using WatchAsked = std::variant<std::monostate, WatchRequest, CancelWatch, AskProgress>;
Result<WatchAsked> decode_watch_asked(ByteView bytes, Syntax syntax = {});  // kMalformed
// Appends one gRPC message or, if it may be split and is larger than kGrpcMessageBytesMax, several.
void encode_watch_message(WatchMessage& message, std::string& out);
std::string encode_watch_json(WatchMessage& message);

// The version etcd's tools want to see; Capstan's own is in /version and in `capstan status`.
inline constexpr std::string_view kEtcdVersion = "3.6.14";
// Reported as the cluster version and the storage version.
inline constexpr std::string_view kEtcdClusterVersion = "3.6.0";

}  // namespace capstan::net
