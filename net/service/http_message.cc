#include "net/service/http_message.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "core/api/keyspace.h"
#include "core/util/ascii.h"
#include "core/util/limits.h"

namespace capstan::net {

void read_consistency_header(ConsistencyHeader& header, std::string_view value) {
  if (!header) return;
  const Consistency earlier = *header;
  header = parse_consistency(value);
  if (header && !earlier.empty() && *header != earlier) {
    header = std::unexpected("the header is repeated with different levels");
  }
}

void HttpRequest::set_target(std::string_view target) {
  const std::size_t scheme = target.starts_with('/') ? std::string_view::npos : target.find("://");
  if (scheme != std::string_view::npos) {
    target.remove_prefix(scheme + 3);
    host = target.substr(0, target.find_first_of("/?"));
    target.remove_prefix(host.size());
  }
  const std::size_t question = target.find('?');
  path = target.substr(0, question);
  if (path.empty()) path.push_back('/');
  if (question != std::string_view::npos) query = target.substr(question + 1);
}

void HttpRequest::add_header(std::string_view name, std::string_view value) {
  // The request check rejects an ID that is still one byte too long.
  if (name == "capstan-request-id") request_id = value.substr(0, kRequestIdBytesMax + 1);
  if (name == "capstan-after") after = value;
  if (name == "capstan-epoch") epoch = epoch_of(value);
  if (name == "capstan-consistency" || name == "grpc-metadata-capstan-consistency") {
    read_consistency_header(consistency, value);
  }
  if (name == "host") host = value;
  if (name == "origin") origin = value;
  if (name == "user-agent") browser_agent = value.contains("Gecko");
  if (name == "accept-language") has_language = true;
  if (name == "accept-language") any_language = value == "*";
  if (name == "connection") asks_keep_alive = ascii_lower(value).contains("keep-alive");
  if (name == "sec-fetch-site") has_fetch_site = true;
  if (name == "sec-fetch-mode") has_fetch_mode = true;
  if (name == "capstan-fail-fast" && value != "true" && value != "false") fail_fast.reset();
  if (name == "capstan-fail-fast" || name == "grpc-metadata-hasleader") {
    if (fail_fast && value == "true") fail_fast = true;
  }
  if (name == "upgrade") websocket.requested = ascii_lower(value) == "websocket";
  if (name == "sec-websocket-key") websocket.key = value;
  if (name == "sec-websocket-version") websocket.version = value;
  // A browser cannot set Authorization on a WebSocket. etcd accepts "Bearer, TOKEN" here instead.
  constexpr std::string_view kBearerProtocol = "Bearer,";
  if (name == "sec-websocket-protocol" && value.starts_with(kBearerProtocol)) {
    value.remove_prefix(kBearerProtocol.size());
    caller.token = value.substr(std::min(value.find_first_not_of(' '), value.size()));
    websocket.bearer = true;
  }
  if (name == "authorization") {
    constexpr std::string_view kBearer = "bearer ";  // etcd's gateway takes the bare token
    if (ascii_lower(value.substr(0, kBearer.size())) == kBearer)
      value.remove_prefix(kBearer.size());
    caller.token = value;
  }
}

std::optional<std::string_view> HttpRequest::parameter(std::string_view name) const {
  const std::vector<std::string_view> values = parameters(name);
  return values.empty() ? std::nullopt : std::optional(values.front());
}

std::vector<std::string_view> HttpRequest::parameters(std::string_view name) const {
  std::vector<std::string_view> values;
  for (std::string_view rest = query; !rest.empty();) {
    const std::string_view field = rest.substr(0, rest.find('&'));
    if (field.substr(0, field.find('=')) == name) {
      values.push_back(field.substr(std::min(name.size() + 1, field.size())));
    }
    rest.remove_prefix(std::min(field.size() + 1, rest.size()));
  }
  return values;
}

std::optional<std::uint64_t> HttpRequest::number(std::string_view name) const {
  const std::string_view digits = parameter(name).value_or("");
  std::uint64_t value = 0;
  const auto got = std::from_chars(digits.data(), digits.data() + digits.size(), value);
  if (got.ec != std::errc{} || got.ptr != digits.data() + digits.size()) return std::nullopt;
  return value;
}

HttpReply text_reply(int status, std::string body) {
  return {.status = status, .content_type = "text/plain; charset=utf-8", .body = std::move(body)};
}

std::string http_limit_text(std::string_view part, std::size_t bytes) {
  return "the " + std::string(part) + " exceeds the limit of " + std::to_string(bytes) + " bytes";
}

bool is_monitoring_target(std::string_view target) {
  const std::string_view path = target.substr(0, target.find('?'));
  return path == "/metrics" || path == "/health" || path == "/livez" || path == "/readyz" ||
         path.starts_with("/livez/") || path.starts_with("/readyz/");
}

}  // namespace capstan::net
