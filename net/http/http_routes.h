// The table of all HTTP routes, and the checks that precede every handler: origin and host,
// method, permission and the JSON limits. HTTP/1 and HTTP/2 both dispatch through route_http().
#pragma once

#include "net/service/http_message.h"
#include "net/service/session.h"

namespace capstan::net {

// `answer` is called exactly once, now or later, unless the node stops.
using HttpHandler = void(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer);

HttpHandler route_http;

}  // namespace capstan::net
