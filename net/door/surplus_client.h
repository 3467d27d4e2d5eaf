// Replies to a client that connects while the node has no free connection slot.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "core/util/types.h"

namespace capstan::net {

// Redis clients and the command line recognize this text.
inline constexpr std::string_view kMaxClientsText = "max number of clients reached";

// The refusal in each protocol. `limit` is the number of slots.
std::string surplus_resp_reply();
std::string surplus_http_reply(std::size_t limit);
std::string surplus_grpc_reply(std::size_t limit);

// Whether `bytes` is exactly one HTTP request for health or metrics. A full node still answers it,
// so that a supervisor does not restart the node and the operator can see the cause.
bool is_monitoring_request(ByteView bytes);

}  // namespace capstan::net
