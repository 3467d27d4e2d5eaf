#include "net/http_pages.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "net/ready_note.h"
#include "web/files.h"

namespace capstan::net {
namespace {

constexpr std::string_view kEvents = "/api/v1/events";
constexpr std::string_view kAt = "/api/v1/at/";

// Nothing from elsewhere, nothing written into the page, and no page around it.
constexpr char kPageHeaders[] =
    "Content-Security-Policy: default-src 'self'; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'\r\n"
    "X-Content-Type-Options: nosniff\r\n"
    "Referrer-Policy: no-referrer\r\n"
    "Cache-Control: no-cache\r\n";

HttpReply plain(int status, std::string text) {
  return {.status = status, .content_type = "text/plain; charset=utf-8", .body = std::move(text)};
}

class Events final : public HttpStream {
 public:
  Events(ReadyNote note, std::unique_ptr<PictureStream> pictures)
      : note_(std::move(note)), pictures_(std::move(pictures)) {}

  std::optional<std::string> next() override {
    std::optional<std::string> picture = pictures_ ? pictures_->next() : std::nullopt;
    if (!picture) return std::nullopt;
    return "data: " + *picture + "\n\n";
  }
  bool ended() const override { return pictures_ == nullptr; }
  void stop() override { pictures_.reset(); }
  void on_ready(std::function<void()> ready) override { note_.give_to(std::move(ready)); }

 private:
  ReadyNote note_;
  std::unique_ptr<PictureStream> pictures_;
};

// Whoever owns a name can have it mean this machine, and then its pages would be ours to a browser.
// An address cannot be had that way, nor what a machine calls itself.
bool is_own_name(const DoorContext& context, std::string_view host) {
  std::string_view name = host.substr(0, host.rfind(':'));
  if (host.starts_with('[')) return true;
  if (name.empty() || name == "localhost" || name.ends_with(".localhost")) return true;
  if (name.find_first_not_of("0123456789.") == std::string_view::npos) return true;
  return std::ranges::find(context.options.names, name) != context.options.names.end();
}

}  // namespace

bool is_foreign_page(const DoorContext& context, const HttpRequest& request) {
  if (request.origin.empty()) return false;
  const std::size_t scheme = request.origin.find("://");
  return scheme == std::string::npos || request.origin.substr(scheme + 3) != request.host ||
         !is_own_name(context, request.host);
}

bool is_for_browsers(std::string_view path) {
  return path == "/" || path.starts_with("/web/") || path == kEvents || path.starts_with(kAt);
}

void route_page(DoorContext& context, HttpRequest request, HttpAnswer answer) {
  if (!is_own_name(context, request.host)) {
    return answer(
        plain(403, "This node does not recognize the host name " + request.host +
                       ". Use its IP address, or add the name to --advertise-client-urls.\n"));
  }
  if (request.path.starts_with(kAt)) {
    if (is_foreign_page(context, request))
      return answer(plain(403, "cross-origin requests are not allowed\n"));
    const std::string_view rest = std::string_view(request.path).substr(kAt.size());
    const std::size_t mode = rest.find('/');
    const std::size_t node = mode == std::string_view::npos ? mode : rest.find('/', mode + 1);
    if (node == std::string_view::npos)
      return answer(plain(404, "expected /api/v1/at/MODE/NODE/PATH\n"));
    std::string target = "/api/v1" + std::string(rest.substr(node));
    if (!request.query.empty()) target += '?' + request.query;
    return context.handler.ask_other(
        {.mode = std::string(rest.substr(0, mode)),
         .node = std::string(rest.substr(mode + 1, node - mode - 1)),
         .method = std::move(request.method),
         .target = std::move(target),
         .body = std::move(request.body),
         .token = std::move(request.caller.token)},
        [answer = std::move(answer)](int status, std::string body) mutable {
          answer({.status = status, .body = std::move(body)});
        });
  }
  if (request.method != "GET" && request.method != "HEAD")
    return answer(plain(405, "Method Not Allowed\n"));
  if (request.path == kEvents) {
    const ReadyNote note;
    auto stream = std::make_unique<Events>(note, context.handler.pictures(note.giver()));
    return answer({.content_type = "text/event-stream",
                   .headers = "Cache-Control: no-store\r\n",
                   .stream = std::move(stream)});
  }
  const web::File* file = web::file(request.path == "/" ? "index.html" : request.path.substr(5));
  if (file == nullptr) return answer(plain(404, "404 page not found\n"));
  answer({.content_type = std::string(file->type),
          .headers = kPageHeaders,
          .body = std::string(file->bytes)});
}

}  // namespace capstan::net
