// The table of all HTTP routes, and the checks that precede every handler: origin and host,
// method, permission and the JSON limits. HTTP/1 and HTTP/2 both dispatch through route_http().
#pragma once

#include <cstdint>

#include "net/service/http_message.h"
#include "net/service/session.h"

namespace capstan::net {

// The permission that a route requires while authentication is enabled.
enum class RouteAccess : std::uint8_t {
  kPublic,
  kLogin,
  kPerKey,  // depends on the body; the engine that runs the request checks it (engine/access.h)
  kReadAll,
  kRoot,
  kLabToken,  // is part of the body; AdminHandler::lab() checks it
};

// `answer` is called exactly once, now or later, unless the node stops.
using HttpHandler = void(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer);

HttpHandler route_http;

}  // namespace capstan::net
