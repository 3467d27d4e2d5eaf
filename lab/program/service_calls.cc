#include "lab/program/service_calls.h"

#include <charconv>

#include "net/grpc/grpc_messages.h"
#include "node/config/addresses.h"

namespace capstan::lab {

void count_grpc_service_calls(std::string_view metrics, ServiceCalls& calls) {
  for (const std::string_view line : node::split(metrics, '\n')) {
    if (!line.starts_with("grpc_server_started_total{")) continue;
    std::uint64_t count = 0;
    std::from_chars(line.begin() + line.rfind(' ') + 1, line.end(), count);
    for (std::size_t i = 0; i < net::kGrpcMethods && count > 0; ++i) {
      const auto method = static_cast<net::GrpcMethod>(i);
      if (!net::is_of_services(method)) continue;
      const std::string path(net::grpc_path_of(method));
      const std::size_t slash = path.rfind('/');
      if (line.contains("grpc_service=\"" + path.substr(1, slash - 1) + '"') &&
          line.contains("grpc_method=\"" + path.substr(slash + 1) + '"'))
        calls[path] += count;
    }
  }
}

void count_gateway_service_call(std::string_view bytes, ServiceCalls& calls) {
  constexpr std::string_view kStart = "POST ";
  if (!bytes.starts_with(kStart)) return;
  bytes.remove_prefix(kStart.size());
  const net::GrpcMethod method = net::gateway_method_of(bytes.substr(0, bytes.find_first_of(" ?")));
  if (net::is_of_services(method)) ++calls[std::string(net::grpc_path_of(method))];
}

}  // namespace capstan::lab
