// Helpers for the components of the machine that hold, forward or create requests.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/time.h"

namespace capstan::node {

using Submit = std::function<void(Request&&, Answer)>;

// A request of the node itself, which needs no permission.
inline Request internal_request(RequestBody body) {
  Request request;
  request.caller.node_itself = true;
  request.body = std::move(body);
  return request;
}

inline Reply shutting_down(const std::string& node_name) {
  return refused(Reason::kShuttingDown,
                 "refused: " + node_name + " is shutting down. Not applied; use another node.");
}

}  // namespace capstan::node
