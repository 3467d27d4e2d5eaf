#include "net/http/http_routes.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>
#include <vector>

#include "net/grpc/grpc_messages.h"
#include "net/http/http_api.h"
#include "net/http/http_gateway.h"
#include "net/http/http_pages.h"
#include "net/http/http_probes.h"
#include "net/http/http_replies.h"
#include "net/http/json_api.h"
#include "net/http/json_limits.h"
#include "net/service/http_origin.h"

namespace capstan::net {

namespace {

constexpr std::string_view kRouteAccessNames[] = {"public",   "login", "per-key",
                                                  "read-all", "root",  "lab-token"};

struct HttpRoute {
  // The constructor keeps a row without a permission from compiling.
  constexpr HttpRoute(std::string_view verb, std::string_view pattern, RouteAccess required,
                      HttpHandler& handler)
      : method(verb), path(pattern), access(required), serve(&handler) {}

  // The first placeholder matches the rest of the path.
  bool matches(std::string_view given) const {
    return path.ends_with('}') ? given.starts_with(path.substr(0, path.find('{'))) : given == path;
  }

  std::string_view method;  // GET includes HEAD
  std::string_view path;
  RouteAccess access;
  HttpHandler* serve;
};

HttpHandler serve_route_list;

constexpr HttpRoute kHttpRoutes[] = {
    {"POST", "/api/v1/kv", RouteAccess::kPerKey, serve_operation},
    {"POST", "/v3/kv/put", RouteAccess::kPerKey, serve_gateway},
    {"POST", "/v3/kv/range", RouteAccess::kPerKey, serve_gateway},
    {"POST", "/v3/kv/txn", RouteAccess::kPerKey, serve_gateway},
    {"POST", "/v3/kv/deleterange", RouteAccess::kPerKey, serve_gateway},
    {"POST", "/v3/kv/compaction", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/watch", RouteAccess::kPerKey, serve_watch},
    {"GET", "/v3/watch", RouteAccess::kPerKey, serve_websocket_watch},
    {"POST", "/v3/lease/revoke", RouteAccess::kPerKey, serve_gateway},
    {"POST", "/v3/lease/timetolive", RouteAccess::kPerKey, serve_gateway},
    {"POST", "/v3/lease/grant", RouteAccess::kLogin, serve_gateway},
    {"POST", "/v3/lease/leases", RouteAccess::kLogin, serve_gateway},
    {"POST", "/v3/lease/keepalive", RouteAccess::kLogin, serve_keep_alive},
    {"POST", "/v3/lock/lock", RouteAccess::kPerKey, serve_service_call},
    {"POST", "/v3/lock/unlock", RouteAccess::kPerKey, serve_service_call},
    {"POST", "/v3/election/campaign", RouteAccess::kPerKey, serve_service_call},
    {"POST", "/v3/election/proclaim", RouteAccess::kPerKey, serve_service_call},
    {"POST", "/v3/election/resign", RouteAccess::kPerKey, serve_service_call},
    {"POST", "/v3/election/leader", RouteAccess::kPerKey, serve_service_call},
    {"POST", "/v3/election/observe", RouteAccess::kPerKey, serve_service_call},
    {"POST", "/v3/maintenance/alarm", RouteAccess::kPerKey, serve_gateway},
    {"POST", "/v3/maintenance/status", RouteAccess::kLogin, serve_gateway},
    {"POST", "/v3/maintenance/transfer-leadership", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/maintenance/defragment", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/maintenance/hash", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/maintenance/hashkv", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/maintenance/downgrade", RouteAccess::kRoot, serve_service_call},
    {"POST", "/v3/maintenance/snapshot", RouteAccess::kRoot, serve_snapshot},
    {"POST", "/v3/cluster/member/list", RouteAccess::kLogin, serve_gateway},
    {"POST", "/v3/cluster/member/add", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/cluster/member/remove", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/cluster/member/update", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/cluster/member/promote", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/user/get", RouteAccess::kLogin, serve_gateway},
    {"POST", "/v3/auth/role/get", RouteAccess::kLogin, serve_gateway},
    {"POST", "/v3/auth/authenticate", RouteAccess::kPublic, serve_gateway},
    {"POST", "/v3/auth/status", RouteAccess::kLogin, serve_gateway},
    {"POST", "/v3/auth/enable", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/disable", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/user/add", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/user/list", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/user/delete", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/user/changepw", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/user/grant", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/user/revoke", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/role/add", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/role/list", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/role/delete", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/role/grant", RouteAccess::kRoot, serve_gateway},
    {"POST", "/v3/auth/role/revoke", RouteAccess::kRoot, serve_gateway},
    {"POST", "/api/v1/lab", RouteAccess::kLabToken, serve_lab},
    {"GET", "/api/v1/heal-report", RouteAccess::kLogin, serve_heal_report},
    {"GET", "/api/v1/routes", RouteAccess::kPublic, serve_route_list},
    {"GET", "/api/v1/events", RouteAccess::kPublic, serve_events},
    {"GET", "/api/v1/at/{mode}/{node}/{path}", RouteAccess::kPerKey, serve_relay},
    {"POST", "/api/v1/at/{mode}/{node}/{path}", RouteAccess::kPerKey, serve_relay},
    {"GET", "/health", RouteAccess::kPublic, serve_health},
    {"GET", "/livez", RouteAccess::kPublic, serve_probe},
    {"GET", "/readyz", RouteAccess::kPublic, serve_probe},
    {"GET", "/livez/{check}", RouteAccess::kPublic, serve_probe},
    {"GET", "/readyz/{check}", RouteAccess::kPublic, serve_probe},
    {"GET", "/debug/vars", RouteAccess::kPublic, serve_debug_vars},
    {"GET", "/version", RouteAccess::kPublic, serve_version},
    {"GET", "/metrics", RouteAccess::kPublic, serve_metrics},
    {"GET", "/", RouteAccess::kPublic, serve_file},
    {"GET", "/web/{file}", RouteAccess::kPublic, serve_file},
};

// Adds the GET routes of the request types. They surround the heal report, in order of permission.
const std::vector<HttpRoute>& http_routes() {
  static const std::vector<HttpRoute> kAll = [] {
    std::vector<HttpRoute> all(std::begin(kHttpRoutes), std::end(kHttpRoutes));
    for (const ApiQuery& query : api_queries()) {
      const auto report = std::ranges::find(all, &serve_heal_report, &HttpRoute::serve);
      all.insert(query.access > report->access ? report + 1 : report,
                 {"GET", query.path, query.access, serve_query});
    }
    return all;
  }();
  return kAll;
}

void serve_route_list(DoorContext&, HttpRequest&&, HttpAnswer&& answer) {
  nlohmann::ordered_json json;
  for (const HttpRoute& route : http_routes()) {
    auto& row = json["http"].emplace_back();
    row["method"] = route.method;
    row["path"] = route.path;
    row["permission"] = kRouteAccessNames[std::to_underlying(route.access)];
  }
  for (const std::string_view op : api_operations()) json["ops"].emplace_back()["op"] = op;
  for (std::size_t method = 1; method < kGrpcMethods; ++method) {
    json["grpc"].emplace_back()["path"] = grpc_path_of(static_cast<GrpcMethod>(method));
  }
  answer({.body = json.dump()});
}

// Each level is checked with a request that needs exactly that permission.
std::optional<Refusal> route_refusal(Handler& handler, RouteAccess access, const Caller& caller) {
  switch (access) {
    case RouteAccess::kPublic:
    case RouteAccess::kPerKey:
    case RouteAccess::kLabToken:
      return std::nullopt;
    case RouteAccess::kLogin:
      return handler.denied(caller, BooksRequest{});
    case RouteAccess::kReadAll:
      return handler.denied(caller, ConflictsRequest{});
    case RouteAccess::kRoot:
      break;
  }
  return handler.denied(caller, HashRequest{});
}

std::optional<Refusal> input_refusal(const HttpRequest& request) {
  if (request.path.starts_with("/api/v1/")) {
    // A default for one of these would give a wrong answer. Parameters for waiting and paging are
    // not listed, because earlier releases accept any value for them.
    for (const std::string name : {"epoch", "replicas", "max_age_ms"}) {
      if (name != "epoch" && request.path != "/api/v1/session") continue;
      if (request.parameter(name).value_or("").empty() || request.number(name)) continue;
      return Refusal{Reason::kInvalid, "the parameter " + name + " must be a non-negative integer"};
    }
  }
  if (!request.epoch) {
    return Refusal{Reason::kInvalid, "Capstan-Epoch must be a number (0 matches any epoch)"};
  }
  if (!request.consistency) {
    return Refusal{Reason::kInvalid, "Capstan-Consistency: " + request.consistency.error()};
  }
  if (!request.fail_fast.has_value()) {
    return Refusal{Reason::kInvalid, "Capstan-Fail-Fast must be true or false"};
  }
  if (request.request_id.size() > kRequestIdBytesMax) {
    return Refusal{Reason::kInvalid, http_limit_text("Capstan-Request-Id", kRequestIdBytesMax)};
  }
  if (const Status bounded = check_json_limits(request.body); !bounded) {
    return Refusal{Reason::kInvalid, bounded.error().context};
  }
  return std::nullopt;
}

// An error in the format of the API that the path belongs to.
HttpReply route_error(const Handler& handler, std::string_view path, const Refusal& why,
                      int status = 0) {
  const Reply reply = refused(why.reason, why.detail);
  HttpReply out = path.starts_with("/v3/")    ? gateway_error(reply)
                  : path.starts_with("/api/") ? api_error(why.reason, why.detail)
                                              : text_reply(400, why.detail + '\n');
  out.headers = capstan_headers(reply, false, handler);
  if (status != 0) out.status = status;
  return out;
}

// `allowed` lists the methods of the path, and is empty if the path does not exist.
HttpReply no_route(const std::string& path, const std::string& allowed) {
  const bool api = path.starts_with("/api/v1/");
  if (allowed.empty()) {
    if (api) return api_error(Reason::kInvalid, "no such path: " + path, 404);
    return text_reply(404, path.starts_with("/v3/") ? "Not Found\n" : "404 page not found\n");
  }
  HttpReply out = api ? api_error(Reason::kInvalid, allowed + " is required for this path", 405)
                      : text_reply(405, "Method Not Allowed\n");
  out.headers = "Allow: " + allowed + "\r\n";
  return out;
}

// etcd also serves the gateway under /v3beta, and leases under /kv/lease.
void resolve_path_aliases(std::string& path) {
  if (path.starts_with("/v3beta/")) path.erase(3, 4);
  if (path.starts_with("/v3/kv/lease/")) path.erase(3, 3);
}

}  // namespace

void route_http(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  Handler& handler = context.handler;
  resolve_path_aliases(request.path);
  if (!context.options.grpc.gateway && request.path.starts_with("/v3/")) {
    return answer(no_route(request.path, ""));
  }
  if (auto why = browser_refusal(context.options, request)) {
    return answer(route_error(handler, request.path, {Reason::kInvalid, std::move(*why)}, 403));
  }
  if (auto why = listener_refusal(context.options, request)) return answer(*std::move(why));
  if (is_cors_origin(context.options, request.origin)) {
    answer = with_cors_headers(request.origin, std::move(answer));
    if (request.method == "OPTIONS") return answer(cors_preflight_reply());
  }
  if (request.method == "HEAD") request.method.assign("GET");  // the server omits the body
  std::string allowed;
  for (const HttpRoute& route : http_routes()) {
    if (!route.matches(request.path)) continue;
    if (route.method != request.method) {
      allowed.append(allowed.empty() ? "" : ", ").append(route.method);
      continue;
    }
    if (context.unavailable && route.serve != &serve_probe && route.serve != &serve_health) {
      return answer(
          route_error(handler, request.path, {Reason::kUnreachable, context.unavailable()}, 503));
    }
    std::optional<Refusal> why = route_refusal(handler, route.access, request.caller);
    if (!why) why = input_refusal(request);
    if (why) return answer(route_error(handler, request.path, *why));
    return route.serve(context, std::move(request), std::move(answer));
  }
  answer(no_route(request.path, allowed));
}

}  // namespace capstan::net
