#include "node/admin/api_client.h"

#include <algorithm>
#include <functional>
#include <nlohmann/json.hpp>
#include <utility>

#include "net/client/http_client.h"
#include "net/door/surplus_client.h"
#include "net/http/json_api.h"
#include "net/io/tls_refusal.h"
#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"

namespace capstan::node {
namespace {

ApiAnswer::Failure failure_of(ErrorCode code) {
  if (code == ErrorCode::kNotFound) return ApiAnswer::Failure::kNobody;
  if (code == ErrorCode::kMismatch) return ApiAnswer::Failure::kTls;
  if (code == ErrorCode::kMalformed) return ApiAnswer::Failure::kForeign;
  return ApiAnswer::Failure::kSilent;
}

void take(ApiAnswer& into, const std::string& path, Result<net::HttpResponse> response) {
  if (!response) {
    into.failure = failure_of(response.error().code);
    into.oversized = response.error().code == ErrorCode::kTooLarge;
    into.why = response.error().context;
    return;
  }
  if (response->status == 400 && response->body.starts_with(net::kTlsPortText)) {
    into.failure = ApiAnswer::Failure::kTls;
    into.why = net::kTlsPortText;
    return;
  }
  // The HTTP server sends these refusals as plain text, before it looks at the request.
  const std::string_view line = ByteView(response->body).substr(0, response->body.find('\n'));
  if (response->status == 503 && line.starts_with(net::kMaxClientsText)) {
    into.failure = ApiAnswer::Failure::kNobody;
    into.why = line.substr(0, line.find_last_not_of('.') + 1);
    return;
  }
  if (response->status == 413 && !line.starts_with('{')) {
    return set_reply(into, refused(Reason::kTooLarge, "refused: " + std::string(line)));
  }
  // A node that serves only health checks is treated like one whose port is closed.
  if (response->status == 503) {
    Result<net::ApiReply> refusal = net::decode_api_reply(response->body);
    if (refusal && refusal->reply.outcome == Outcome::kFailed &&
        refusal->reply.reason == Reason::kUnreachable) {
      into.failure = ApiAnswer::Failure::kNobody;
      into.why = refusal->reply.detail;
      into.reply = std::move(refusal->reply);
      return;
    }
  }
  into.json = response->body;
  const auto foreign = [&](const Error& error) {
    into.failure = ApiAnswer::Failure::kForeign;
    into.why = error.context;
  };
  if (path == "/api/v1/lab") {
    Result<net::LabReply> lab = net::decode_api_lab_reply(response->body);
    if (!lab) return foreign(lab.error());
    into.lab = std::move(*lab);
    into.reply.outcome = into.lab.outcome;
    into.reply.reason = into.lab.reason;
    into.reply.detail = into.lab.detail;
    return;
  }
  Result<net::ApiReply> reply = net::decode_api_reply(response->body);
  if (!reply) return foreign(reply.error());
  into.reply = std::move(reply->reply);
  into.write_id = std::move(reply->write_id);
}

}  // namespace

void set_reply(ApiAnswer& answer, Reply reply) {
  const nlohmann::json object{{"v", 1},
                              {"outcome", to_text(reply.outcome)},
                              {"reason", to_text(reply.reason)},
                              {"detail", reply.detail}};
  answer.json = object.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  answer.reply = std::move(reply);
  answer.failure = ApiAnswer::Failure::kNone;
}

struct ApiClient::State {
  State(Micros patience, std::shared_ptr<net::TlsContext> with)
      : timeout(patience), tls(std::move(with)) {}

  Micros timeout;
  std::shared_ptr<net::TlsContext> tls;
  std::string token;
  std::vector<ApiAnswer> silent;
  net::Loop loop;
  std::unique_ptr<net::HttpClient> http = net::HttpClient::create(loop);
};

ApiClient::ApiClient(Micros timeout, std::shared_ptr<net::TlsContext> tls)
    : state_(std::make_unique<State>(timeout, std::move(tls))) {}
ApiClient::~ApiClient() = default;

void ApiClient::set_token(std::string token) { state_->token = std::move(token); }

net::HttpCall ApiClient::call_to(const Endpoint& at) const {
  net::HttpCall call;
  call.host = at.host;
  call.port = static_cast<std::uint16_t>(at.port);
  if (at.tls) call.tls = state_->tls;
  if (!state_->token.empty()) call.headers.emplace_back("Authorization", state_->token);
  call.timeout = state_->timeout;
  return call;
}

std::vector<ApiAnswer> ApiClient::ask_all(const std::vector<ApiCall>& calls) {
  std::vector<ApiAnswer> answers(calls.size());
  std::size_t waiting = calls.size();
  for (std::size_t i = 0; i < calls.size(); ++i) {
    answers[i].at = calls[i].at;
    if (calls[i].at.tls && !state_->tls) {
      answers[i].failure = ApiAnswer::Failure::kTls;
      answers[i].why = "the node requires TLS; use https:// in --endpoints";
      --waiting;
      continue;
    }
    const auto silent = std::ranges::find_if(state_->silent, [&](const ApiAnswer& one) {
      return one.at.host == calls[i].at.host && one.at.port == calls[i].at.port;
    });
    if (silent != state_->silent.end()) {
      answers[i] = *silent;
      --waiting;
      continue;
    }
    const Micros begin = net::Loop::clock().monotonic;
    net::HttpCall call = call_to(calls[i].at);
    call.method = calls[i].method;
    call.path = calls[i].path;
    call.body = calls[i].body;
    state_->http->call(std::move(call), [&, i, begin](Result<net::HttpResponse> response) {
      answers[i].took = net::Loop::clock().monotonic - begin;
      answers[i].timed_out = !response && answers[i].took >= state_->timeout;
      take(answers[i], calls[i].path, std::move(response));
      if (--waiting == 0) state_->loop.stop();
    });
  }
  if (waiting > 0) state_->loop.run();
  return answers;
}

std::expected<std::size_t, std::vector<ApiAnswer>> ApiClient::first_responding(
    const std::vector<Endpoint>& endpoints) {
  // A separate client drops the calls that are still waiting when it ends.
  const auto http = net::HttpClient::create(state_->loop);
  net::Timer head_start(state_->loop);
  std::vector<ApiAnswer> failures(endpoints.size());
  std::optional<std::size_t> winner;
  std::size_t started = 0, failed = 0;
  std::function<void()> start_next = [&] {
    if (winner || started == endpoints.size()) return;
    const std::size_t index = started++;
    head_start.start(kSecond, [&] { start_next(); });
    net::HttpCall call = call_to(endpoints[index]);
    call.path = "/version";
    call.headers.clear();
    http->call(std::move(call), [&, index](Result<net::HttpResponse> response) {
      if (response || response.error().code == ErrorCode::kMalformed) {
        winner = std::min(index, winner.value_or(index));
        return state_->loop.stop();
      }
      failures[index].at = endpoints[index];
      take(failures[index], "", std::move(response));
      if (++failed == endpoints.size()) return state_->loop.stop();
      if (index + 1 == started) start_next();
    });
  };
  start_next();
  if (started > 0) state_->loop.run();
  if (winner) return *winner;
  return std::unexpected(std::move(failures));
}

void ApiClient::skip_silent(const std::vector<Endpoint>& endpoints, Micros patience) {
  std::vector<ApiCall> calls;
  calls.reserve(endpoints.size());
  for (const Endpoint& at : endpoints) calls.push_back({at, "GET", "/version", ""});
  const Micros timeout = std::exchange(state_->timeout, patience);
  for (ApiAnswer& answer : ask_all(calls)) {
    answer.failure = ApiAnswer::Failure::kNobody;
    if (answer.timed_out) state_->silent.push_back(std::move(answer));
  }
  state_->timeout = timeout;
}

ApiAnswer ApiClient::ask(const ApiCall& call) { return std::move(ask_all({call}).front()); }

}  // namespace capstan::node
