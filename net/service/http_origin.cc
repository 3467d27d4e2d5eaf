#include "net/service/http_origin.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/util/ascii.h"

namespace capstan::net {

namespace {

// A same-origin GET in plaintext has neither Origin nor Sec-Fetch-*. Some browsers let a script
// replace User-Agent, so Accept-Language counts too. Node.js sends that header with
// Sec-Fetch-Mode alone, which a script in a browser cannot do. Deno sends it as "*" and without
// Connection: keep-alive, which a script in a browser cannot remove.
bool is_from_browser(const HttpRequest& request) {
  return !request.origin.empty() || request.has_fetch_site || request.browser_agent ||
         (request.has_language && !request.has_fetch_mode &&
          (!request.any_language || request.asks_keep_alive));
}

bool allow_list_has(const std::vector<std::string>& list, std::string_view lower_case) {
  return std::ranges::any_of(list, [&](const std::string& entry) {
    return entry == "*" || ascii_lower(entry) == lower_case;
  });
}

bool is_trusted_host(const DoorOptions& options, const HttpRequest& request) {
  const std::string lower_case = ascii_lower(request.host);
  const std::string_view host = lower_case;
  if (request.arrival.tls || host.starts_with('[')) return true;
  std::string_view name = host.substr(0, host.rfind(':'));
  if (name.ends_with('.')) name.remove_suffix(1);
  return name == "localhost" || name.ends_with(".localhost") ||
         name.find_first_not_of("0123456789.") == std::string_view::npos ||
         allow_list_has(options.names, name);
}

class LaterWithHeaders final : public HttpLater {
 public:
  LaterWithHeaders(std::unique_ptr<HttpLater> later, std::string headers)
      : later_(std::move(later)), headers_(std::move(headers)) {}

  std::optional<HttpReply> take() override {
    std::optional<HttpReply> reply = later_->take();
    if (reply) reply->headers += headers_;
    return reply;
  }
  void stop() override { later_->stop(); }
  void on_ready(std::function<void()> ready) override { later_->on_ready(std::move(ready)); }

 private:
  std::unique_ptr<HttpLater> later_;
  std::string headers_;
};

}  // namespace

std::optional<std::string> browser_refusal(const DoorOptions& options, const HttpRequest& request) {
  if (!is_from_browser(request) || is_cors_origin(options, request.origin)) return std::nullopt;
  const std::string host = ascii_lower(request.host);
  const std::string origin = ascii_lower(request.origin);
  // A proxy may add TLS in front of a plaintext port.
  const bool same_origin = origin.empty() || origin == "https://" + host ||
                           (!request.arrival.tls && origin == "http://" + host);
  if (!same_origin) {
    return "refused: cross-origin request from " + request.origin +
           ". Add the origin to --cors to allow it. Nothing changed.";
  }
  if (is_trusted_host(options, request)) return std::nullopt;
  return "refused: a browser used the unknown host name " + request.host +
         ". Use the node's IP address, or add the name to --host-whitelist. Nothing changed.";
}

std::optional<HttpReply> listener_refusal(const DoorOptions& options, const HttpRequest& request) {
  const Service service = request.arrival.service;
  if (const auto why = path_refusal(service, request.path)) {
    return text_reply(404, std::string(*why) + '\n');
  }
  if (!options.restricts_hosts || service == Service::kMetrics ||
      is_trusted_host(options, request)) {
    return std::nullopt;
  }
  return text_reply(421, "the host name " + request.host + " is not in --host-whitelist\n");
}

bool is_cors_origin(const DoorOptions& options, std::string_view origin) {
  return !origin.empty() && allow_list_has(options.cors, ascii_lower(origin));
}

HttpAnswer with_cors_headers(const std::string& origin, HttpAnswer answer) {
  std::string headers = "Access-Control-Allow-Origin: " + origin +
                        "\r\nAccess-Control-Expose-Headers: *\r\nVary: Origin\r\n";
  return [headers = std::move(headers), answer = std::move(answer)](HttpReply reply) mutable {
    reply.headers += headers;
    if (reply.later)
      reply.later = std::make_unique<LaterWithHeaders>(std::move(reply.later), headers);
    answer(std::move(reply));
  };
}

HttpReply cors_preflight_reply() {
  HttpReply reply = text_reply(200, "");
  reply.headers =
      "Access-Control-Allow-Methods: GET, POST\r\n"
      "Access-Control-Allow-Headers: authorization, content-type, capstan-after, capstan-epoch, "
      "capstan-fail-fast, capstan-request-id, capstan-consistency\r\n";
  return reply;
}

}  // namespace capstan::net
