#include "net/http/http_pages.h"

#include <memory>
#include <utility>

#include "net/http/http_replies.h"
#include "net/service/ready_note.h"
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

class Events final : public HttpStream {
 public:
  Events(Handler& handler, AdminHandler& admin, Caller caller)
      : handler_(handler), caller_(std::move(caller)), pictures_(admin.pictures(note_.giver())) {}

  std::optional<std::string> next() override {
    if (pictures_ == nullptr) return std::nullopt;
    // The caller may lose the permission while the stream is open.
    KeyspaceRequest list;
    list.action = KeyspaceRequest::Action::kList;
    pictures_->show_keyspaces(!handler_.denied(caller_, list));
    std::optional<std::string> picture = pictures_->next();
    if (!picture) return std::nullopt;
    return "data: " + *picture + "\n\n";
  }
  bool ended() const override { return pictures_ == nullptr; }
  void stop() override { pictures_.reset(); }
  void on_ready(std::function<void()> ready) override { note_.give_to(std::move(ready)); }

 private:
  Handler& handler_;
  const Caller caller_;
  ReadyNote note_;
  std::unique_ptr<PictureStream> pictures_;
};

}  // namespace

void serve_relay(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  const std::string_view rest = std::string_view(request.path).substr(kAt.size());
  const std::size_t mode = rest.find('/');
  const std::size_t node = mode == std::string_view::npos ? mode : rest.find('/', mode + 1);
  if (node == std::string_view::npos) {
    return answer(text_reply(404, "expected /api/v1/at/MODE/NODE/PATH\n"));
  }
  std::string target = "/api/v1" + std::string(rest.substr(node));
  // A chain of relays would hold one connection per hop, and the event stream never ends.
  if (target.starts_with(kAt) || target == kEvents) {
    return answer(api_error(Reason::kInvalid, target + " cannot be relayed"));
  }
  if (!request.query.empty()) target += '?' + request.query;
  context.admin.ask_other({.mode = std::string(rest.substr(0, mode)),
                           .node = std::string(rest.substr(mode + 1, node - mode - 1)),
                           .method = std::move(request.method),
                           .target = std::move(target),
                           .body = std::move(request.body),
                           .token = std::move(request.caller.token),
                           .certificate_name = std::move(request.caller.certificate_name),
                           .consistency = *request.consistency,
                           .after = std::move(request.after)},
                          [answer = std::move(answer)](int status, std::string body) mutable {
                            answer({.status = status, .body = std::move(body)});
                          });
}

void serve_events(DoorContext& context, HttpRequest&& request, HttpAnswer&& answer) {
  answer({.content_type = "text/event-stream",
          .headers = "Cache-Control: no-store\r\nX-Accel-Buffering: no\r\n",
          .stream =
              std::make_unique<Events>(context.handler, context.admin, std::move(request.caller)),
          .unbounded = true});
}

void serve_file(DoorContext&, HttpRequest&& request, HttpAnswer&& answer) {
  const web::File* file = web::file(request.path == "/" ? "index.html" : request.path.substr(5));
  if (file == nullptr) return answer(text_reply(404, "404 page not found\n"));
  answer({.content_type = std::string(file->type),
          .headers = kPageHeaders,
          .body = std::string(file->bytes)});
}

}  // namespace capstan::net
