// Handlers for health probes, the version and metrics.
#pragma once

#include "net/http/http_routes.h"

namespace capstan::net {

HttpHandler serve_health;
HttpHandler serve_probe;
HttpHandler serve_debug_vars;
HttpHandler serve_version;
HttpHandler serve_metrics;

}  // namespace capstan::net
