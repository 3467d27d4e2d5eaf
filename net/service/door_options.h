// The settings and counters of the client listener, which all protocol sessions share.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "core/util/limits.h"
#include "core/util/metrics.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "core/util/version.h"
#include "net/service/client_budget.h"
#include "net/service/listener.h"
#include "net/service/method.h"
#include "net/service/reasons.h"

namespace capstan::pubsub {
class Broker;
}

namespace capstan::net {

class TlsContext;

struct GrpcOptions {
  std::uint32_t streams_max = 4096;  // per connection
  // A silent client is pinged, and then disconnected. If either time is 0, it is not.
  Micros ping_interval = 120 * kSecond, ping_timeout = 20 * kSecond;
  Micros client_ping_interval_min = 0;  // a client that keeps pinging faster is disconnected
  bool gateway = true;                  // the JSON API at /v3
};

struct DoorOptions {
  std::vector<DoorAddress> listen;
  std::shared_ptr<TlsContext> tls;    // see DoorAddress::tls; null means plaintext
  bool users_by_certificate = false;  // a certificate's common name is a user name
  std::vector<std::string> names;     // host names under which the dashboard is served
  bool restricts_hosts = false;       // `names` applies to all plaintext HTTP clients
  std::vector<std::string> cors;      // other origins whose pages may send requests; "*": all
  Mode mode = Mode::kCp;              // at the founding; see Handler::default_mode()
  // Capstan's version, for /version and INFO.
  std::string version = std::string(node::kVersion);
  std::size_t connections_max = kConnectionsMax;
  std::size_t request_bytes_max = kRequestBytesMax;  // of keys and values; sizes the input buffers
  std::size_t bulk_bytes_max = kBulkBytesMax;        // see InputLimits
  GrpcOptions grpc = {};
  std::size_t reply_bytes_max = RequestLimits().reply_bytes;
  std::size_t memory_bytes_max = kClientMemoryDefault;
  std::size_t buffered_bytes_max = std::size_t{256} << 20;  // all incomplete requests
  Micros first_word_timeout = 10 * kSecond;                 // from accept to knowing the protocol
  Micros http_request_timeout = 10 * kSecond;   // from a request's first byte to its last
  Micros http_idle_timeout = 120 * kSecond;     // a kept-alive connection without a request
  std::shared_ptr<pubsub::Broker> broker = {};  // null: messages stay within this listener
  bool redis_failover = false;                  // treat all Redis clients as Sentinel clients
  Micros redis_redelivery = 0;                  // see net/resp/resp_deliveries.h; 0: off
  // Returns the error of a script that does not compile.
  std::optional<std::string> (*check_script)(ByteView source) = nullptr;
};

// For /metrics and tests.
struct DoorCounts {
  std::uint64_t accepted = 0, turned_away = 0;  // turned_away: over connections_max
  std::uint64_t open_grpc = 0, open_http = 0, open_resp = 0, open_unknown = 0;
  std::int64_t accepted_resp = 0;  // the last client ID
  std::uint64_t blocked_resp = 0;  // Redis connections that wait in a blocking pop
  std::uint64_t grpc_requests = 0, http_requests = 0, resp_requests = 0;
  std::uint64_t bytes_in = 0, bytes_out = 0;
  std::uint64_t grpc_bytes_in = 0, grpc_bytes_out = 0;  // included in bytes_in and bytes_out
  // gRPC calls that ended, by method and code. Index 0 counts unknown methods.
  std::array<std::array<std::uint64_t, kGrpcCodes>, kGrpcMethods> grpc_handled{};
  std::array<std::uint64_t, kGrpcMethods> grpc_started{};
  std::array<Histogram, kGrpcMethods> grpc_micros{};
  std::uint64_t protocol_errors = 0;    // connections closed for invalid input
  std::uint64_t tls_refused = 0;        // included above: failed handshake or wrong scheme
  std::uint64_t buffered_bytes = 0;     // incomplete requests
  std::uint64_t waiting_out_bytes = 0;  // replies not yet handed to a socket
  std::uint64_t evicted = 0;            // connections closed by the memory budget
  std::uint64_t published = 0, publish_dropped = 0;
  MemoryUsage memory = {};
};

}  // namespace capstan::net
