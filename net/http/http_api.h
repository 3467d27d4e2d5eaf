// Handlers for /api/v1. net/http/json_api.h defines the JSON.
#pragma once

#include "net/http/http_routes.h"

namespace capstan::net {

HttpHandler serve_operation;
HttpHandler serve_lab;
HttpHandler serve_query;  // for every route of api_queries()
HttpHandler serve_heal_report;

}  // namespace capstan::net
