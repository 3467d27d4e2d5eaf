#include "lab/bench/bench_gateway.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "core/util/json_depth.h"
#include "net/client/http_client.h"

namespace capstan::lab {
namespace {

// Returns a JSON object, which may describe an error.
Result<nlohmann::json> post_to_gateway(BenchLoop& loop, const NodeAddress& at,
                                       const std::string& path, const nlohmann::json& body) {
  const std::string text = body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  std::optional<Result<net::HttpResponse>> response;
  const auto http = net::HttpClient::create(loop.events());
  http->call(at.call("POST", path, text, 5 * kSecond), [&](Result<net::HttpResponse> received) {
    response = std::move(received);
    loop.wake();
  });
  const auto failed = [&](const std::string& why) {
    return fail(ErrorCode::kNotFound, at.host_and_port() + ": " + why);
  };
  if (!loop.run_until([&] { return response.has_value(); })) return failed("interrupted");
  if (!*response) return failed(response->error().context);
  auto json = nlohmann::json::parse(depth_limited((*response)->body), nullptr, false);
  if (!json.is_object()) return failed(path + " did not return a JSON object");
  return json;
}

}  // namespace

Result<NodeAddress> find_leader(BenchLoop& loop, const std::vector<NodeAddress>& endpoints) {
  for (const NodeAddress& at : endpoints) {
    auto status = post_to_gateway(loop, at, "/v3/maintenance/status", nlohmann::json::object());
    if (!status || !status->contains("leader") || !(*status)["header"].is_object()) continue;
    if ((*status)["header"]["member_id"] == (*status)["leader"]) return at;
  }
  return fail(ErrorCode::kNotFound, "none of the endpoints is the leader");
}

Status fetch_tokens(BenchLoop& loop, BenchPlan& plan) {
  for (NodeAddress& at : plan.endpoints) {
    auto reply = post_to_gateway(loop, at, "/v3/auth/authenticate",
                                 {{"name", plan.user}, {"password", plan.password.text()}});
    if (!reply) return std::unexpected(reply.error());
    const auto text = [&](const char* field) {
      return (*reply)[field].is_string() ? (*reply)[field].get<std::string>() : "";
    };
    at.login_token = std::make_shared<std::string>(text("token"));
    const std::string why = text("message");
    if (!at.login_token->empty() || why.contains("authentication is not enabled")) continue;
    const bool denied = why.contains("authentication failed");
    if (denied && plan.password.fall_back()) return fetch_tokens(loop, plan);
    return fail(denied ? ErrorCode::kInvalid : ErrorCode::kNotFound,
                at.host_and_port() + ": cannot log in as " + plan.user + ": " + why);
  }
  return {};
}

}  // namespace capstan::lab
