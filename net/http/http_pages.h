// What browsers ask for: the dashboard's files, the pictures it draws, and a way from its page to
// every node in them.
//
//   GET  /  /web/FILE                         the page, from web/
//   GET  /api/v1/events                       server-sent events, each a picture
//   GET, POST /api/v1/at/MODE/NODE/PATH       /api/v1/PATH of that node
#pragma once

#include "net/http/http_routes.h"

namespace capstan::net {

HttpHandler serve_file;
HttpHandler serve_events;
HttpHandler serve_relay;

}  // namespace capstan::net
