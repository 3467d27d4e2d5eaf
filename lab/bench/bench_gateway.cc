#include "lab/bench/bench_gateway.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "net/client/http_client.h"

namespace capstan::lab {
namespace {

// Returns a JSON object, which may describe an error.
Result<nlohmann::json> post_to_gateway(BenchLoop& loop, const BenchEndpoint& at,
                                       const std::shared_ptr<net::TlsContext>& tls,
                                       const std::string& path, const nlohmann::json& body) {
  net::HttpCall call;
  call.host = at.host;
  call.port = at.port;
  if (at.tls) call.tls = tls;
  call.method = "POST";
  call.path = path;
  call.body = body.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  if (!at.token.empty()) call.headers.emplace_back("Authorization", at.token);
  std::optional<Result<net::HttpResponse>> response;
  const auto http = net::HttpClient::create(loop.events());
  http->call(std::move(call), [&](Result<net::HttpResponse> received) {
    response = std::move(received);
    loop.wake();
  });
  const auto failed = [&](const std::string& why) {
    return fail(ErrorCode::kNotFound, at.name() + ": " + why);
  };
  if (!loop.run_until([&] { return response.has_value(); })) return failed("interrupted");
  if (!*response) return failed(response->error().context);
  auto json = nlohmann::json::parse((*response)->body, nullptr, false);
  if (!json.is_object()) return failed(path + " did not return a JSON object");
  return json;
}

}  // namespace

Result<BenchEndpoint> find_leader(BenchLoop& loop, const std::vector<BenchEndpoint>& endpoints,
                                  const std::shared_ptr<net::TlsContext>& tls) {
  for (const BenchEndpoint& at : endpoints) {
    auto status =
        post_to_gateway(loop, at, tls, "/v3/maintenance/status", nlohmann::json::object());
    if (!status || !status->contains("leader") || !(*status)["header"].is_object()) continue;
    if ((*status)["header"]["member_id"] == (*status)["leader"]) return at;
  }
  return fail(ErrorCode::kNotFound, "none of the endpoints is the leader");
}

Status fetch_tokens(BenchLoop& loop, BenchPlan& plan, const std::shared_ptr<net::TlsContext>& tls) {
  for (BenchEndpoint& at : plan.endpoints) {
    auto reply = post_to_gateway(loop, at, tls, "/v3/auth/authenticate",
                                 {{"name", plan.user}, {"password", plan.password}});
    if (!reply) return std::unexpected(reply.error());
    const auto text = [&](const char* field) {
      return (*reply)[field].is_string() ? (*reply)[field].get<std::string>() : "";
    };
    at.token = text("token");
    const std::string why = text("message");
    if (!at.token.empty() || why.contains("authentication is not enabled")) continue;
    return fail(why.contains("authentication failed") ? ErrorCode::kInvalid : ErrorCode::kNotFound,
                at.name() + ": cannot log in as " + plan.user + ": " + why);
  }
  return {};
}

}  // namespace capstan::lab
