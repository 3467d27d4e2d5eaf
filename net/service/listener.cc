#include "net/service/listener.h"

namespace capstan::net {

std::optional<std::string_view> path_refusal(Service service, std::string_view path) {
  if (service == Service::kMetrics) {
    const std::string_view first = path.substr(0, path.find('/', 1));
    if (first == "/metrics" || first == "/health" || first == "/livez" || first == "/readyz") {
      return std::nullopt;
    }
    return "this listener serves only /metrics, /health, /livez and /readyz";
  }
  if (service != Service::kRpc || path.starts_with("/api/v1/") || path == "/v3/watch" ||
      path == "/v3/maintenance/snapshot") {
    return std::nullopt;
  }
  return "this path is served at the addresses in --listen-client-http-urls";
}

}  // namespace capstan::net
