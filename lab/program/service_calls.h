// Recognizes the calls of etcd's lock and election services. An AP node refuses every such call
// before it becomes a request, so no history contains it.
//
// Invariant: a call is named by its gRPC path, whichever protocol carried it.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

namespace capstan::lab {

using ServiceCalls = std::map<std::string, std::uint64_t>;

// `metrics` is the response of one node to /metrics.
void count_grpc_service_calls(std::string_view metrics, ServiceCalls& calls);
// `bytes` is one read from a client. No metric counts the calls of the HTTP gateway.
void count_gateway_service_call(std::string_view bytes, ServiceCalls& calls);

}  // namespace capstan::lab
