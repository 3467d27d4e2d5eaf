#include "net/service/leader_waits.h"

#include <optional>
#include <utility>

#include "net/service/ready_note.h"

namespace capstan::net {
namespace {

std::size_t held_bytes(const HttpRequest& request) {
  return request.body.size() + request.query.size() + request.after.size() + request.host.size() +
         request.origin.size() + request.caller.token.size() + request.websocket.key.size() +
         request.websocket.version.size();
}

}  // namespace

struct LeaderWaits::Wait {
  HttpRequest request;
  Serve serve;  // null once the wait has ended
  HttpReply at_shutdown;
  ReadyNote note = {};
  std::optional<HttpReply> reply = {};
  bool stopped = false;

  void finish(HttpReply result) {
    reply = std::move(result);
    if (reply->later) reply->later->on_ready(note.giver());
    if (stopped) stop_reply();
    note.giver()();
  }
  void stop_reply() {
    if (reply && reply->later) reply->later->stop();
    if (reply && reply->stream) reply->stream->stop();
  }
};

class LeaderWaits::Later final : public HttpLater {
 public:
  explicit Later(std::shared_ptr<Wait> wait) : wait_(std::move(wait)) {}

  // The new attempt may be deferred too, by a lock or by another wait.
  std::optional<HttpReply> take() override {
    std::optional<HttpReply>& reply = wait_->reply;
    return reply && reply->later ? reply->later->take() : std::exchange(reply, std::nullopt);
  }
  // A request that is running again gets its real outcome.
  void stop() override {
    wait_->stopped = true;
    if (std::exchange(wait_->serve, nullptr)) wait_->reply = std::move(wait_->at_shutdown);
    wait_->stop_reply();
  }
  void on_ready(std::function<void()> ready) override { wait_->note.give_to(std::move(ready)); }

 private:
  std::shared_ptr<Wait> wait_;
};

bool LeaderWaits::should_hold(const HttpRequest& request) const {
  return request.fail_fast == false && handler_.lacks_leader() && waits_.size() < kLeaderWaitsMax &&
         bytes_ + held_bytes(request) <= kLeaderWaitBytesMax;
}

HttpReply LeaderWaits::hold(HttpRequest request, Serve serve, HttpReply at_shutdown) {
  auto wait = std::make_shared<Wait>(std::move(request), std::move(serve), std::move(at_shutdown));
  add(wait);
  // `unbounded` makes the end of the client's input cancel the wait.
  return {.later = std::make_unique<Later>(std::move(wait)), .unbounded = true};
}

void LeaderWaits::add(const std::shared_ptr<Wait>& wait) {
  waits_.push_back(wait);
  bytes_ += held_bytes(wait->request);
}

void LeaderWaits::tick(Micros now) {
  if (waits_.empty()) return;
  const bool lacks_leader = handler_.lacks_leader();
  bytes_ = 0;
  for (const std::weak_ptr<Wait>& weak : std::exchange(waits_, {})) {
    const std::shared_ptr<Wait> wait = weak.lock();
    if (!wait || !wait->serve) continue;
    const bool expired = now >= wait->request.waits_until;
    if (lacks_leader && !expired) {
      add(wait);
      continue;
    }
    HttpRequest request = std::exchange(wait->request, {});
    request.fail_fast = expired;
    std::exchange(wait->serve, nullptr)(std::move(request), [weak](HttpReply reply) {
      if (const auto waiting = weak.lock()) waiting->finish(std::move(reply));
    });
  }
}

}  // namespace capstan::net
