// Handlers for /api/v1. net/http/json_api.h defines the JSON.
#pragma once

#include "net/http/http_routes.h"

namespace capstan::net {

HttpHandler serve_operation;
HttpHandler serve_lab;
HttpHandler serve_status;
HttpHandler serve_members;
HttpHandler serve_session;
HttpHandler serve_ledger;
HttpHandler serve_conflicts;
HttpHandler serve_heal_report;

}  // namespace capstan::net
