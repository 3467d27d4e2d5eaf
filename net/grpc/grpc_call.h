// One gRPC call of a session.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "core/util/time.h"
#include "core/util/types.h"
#include "net/grpc/grpc_messages.h"
#include "net/grpc/grpc_stream.h"
#include "net/service/http_message.h"
#include "net/service/reasons.h"

namespace capstan::net {

// The state of a request for an HTTP route.
struct HttpExchange {
  HttpRequest request = {};
  bool head = false;
  bool woken = false;  // listed in woken_http_
  std::unique_ptr<HttpStream> stream = {};
  std::unique_ptr<HttpLater> later = {};
};

// One request on its stream, from its first header until the stream closes.
struct Call {
  std::int32_t stream = 0;
  std::size_t place = 0;  // in CallTable::live()
  GrpcMethod method = GrpcMethod::kUnknown;
  bool is_post = false;
  bool is_grpc = false;
  bool request_ended = false;  // the client has said all
  bool handled = false;        // the handler has it
  bool answered = false;       // a response was submitted
  bool writes = false;
  bool waits = false;       // for the memory budget
  bool counted = false;     // how it ended
  bool bad_header = false;  // a capstan-* or grpc-timeout header that makes no sense
  std::string path;         // only if the method is unknown
  std::string encoding;     // empty: identity
  std::string request_id;
  std::string after;
  std::string token;
  Epoch epoch;
  ConsistencyHeader consistency;
  Micros began = -1;                 // monotonic; -1: not counted as started yet
  Micros timeout = 0;                // 0: none
  Micros deadline = 0;               // monotonic; 0: none
  std::string body;                  // of the request, prefix included
  std::size_t budget = 0;            // of DoorContext, taken for body
  std::string out;                   // of the response, prefix included
  std::size_t sent = 0;              // of out
  bool wants_leader = false;         // metadata of a watch
  std::unique_ptr<GrpcStream> talk;  // then the response goes on until it ends

  std::unique_ptr<HttpExchange> http;  // null for gRPC
  std::size_t header_budget = 0;       // of DoorContext, held until the stream closes

  // Back to a fresh one, but for the room of the strings that small messages reuse.
  void clear() {
    constexpr std::size_t kKeep = 512;  // a large message must not stay in the pool
    std::string kept_body = std::move(body), kept_out = std::move(out);
    kept_body.clear();
    kept_out.clear();
    std::destroy_at(this);  // cheaper than assigning each string
    std::construct_at(this);
    if (kept_body.capacity() <= kKeep) body = std::move(kept_body);
    if (kept_out.capacity() <= kKeep) out = std::move(kept_out);
  }
};

}  // namespace capstan::net
