// One address on which a node accepts clients, and what it serves there.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace capstan::net {

enum class Service : std::uint8_t {
  kAll,
  kRpc,      // gRPC, Redis, and the HTTP routes that Capstan's commands and other nodes call
  kHttp,     // all HTTP routes
  kMetrics,  // the metrics and health routes
};

enum class TlsUse : std::uint8_t {
  kRequired,  // if DoorOptions::tls is set
  kOptional,  // the first byte of each connection decides
  kOff,
};

struct DoorAddress {
  std::string host;        // or a Unix socket (core/util/url.h)
  std::uint16_t port = 0;  // 0: any free one, see Door::ports()
  Service service = Service::kAll;
  TlsUse tls = TlsUse::kRequired;
};

// How a connection has reached the node.
struct Arrival {
  Service service = Service::kAll;
  bool tls = false;
};

inline bool serves_only_http(Service service) {
  return service == Service::kHttp || service == Service::kMetrics;
}

// Returns the text of the 404 reply if `service` does not include `path`.
std::optional<std::string_view> path_refusal(Service service, std::string_view path);

}  // namespace capstan::net
