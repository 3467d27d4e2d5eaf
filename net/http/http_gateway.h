// Handlers for etcd's JSON gateway under /v3. serve_gateway() handles all unary calls.
#pragma once

#include "net/http/http_routes.h"

namespace capstan::net {

HttpHandler serve_gateway;
HttpHandler serve_watch;
HttpHandler serve_websocket_watch;
HttpHandler serve_keep_alive;
HttpHandler serve_snapshot;
HttpHandler serve_service_call;  // locks, elections and Downgrade

}  // namespace capstan::net
