#include "lab/run/connection_pool.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {

struct ConnectionPool::PendingCall {
  PendingCall(net::Loop& loop, net::HttpCall request, net::HttpCallback callback)
      : call(std::move(request)), done(std::move(callback)), timeout(loop) {}

  void finish(Result<net::HttpResponse> response) {
    timeout.cancel();
    if (done) std::exchange(done, nullptr)(std::move(response));
  }

  net::HttpCall call;
  net::HttpCallback done;  // null after the timeout
  net::Timer timeout;
};

void ConnectionPool::call(net::HttpCall call, net::HttpCallback done) {
  CAPSTAN_ASSERT(call.timeout > 0);
  const auto pending = std::make_shared<PendingCall>(loop_, std::move(call), std::move(done));
  pending->timeout.start(pending->call.timeout, [this, weak = std::weak_ptr(pending)] {
    const std::shared_ptr<PendingCall> expired = weak.lock();
    const bool was_sent = std::erase(waiting_, expired) == 0;
    expired->finish(was_sent ? fail(ErrorCode::kBusy, "timed out waiting for a response")
                             : fail(ErrorCode::kNotFound, "timed out waiting for a connection"));
  });
  pending->call.timeout += kLateReplyWait;
  waiting_.push_back(pending);
  dispatch();
}

void ConnectionPool::dispatch() {
  while (!waiting_.empty() && !idle_.empty()) {
    const std::shared_ptr<PendingCall> pending = std::move(waiting_.front());
    const Connections::iterator connection = idle_.back();
    waiting_.pop_front();
    idle_.pop_back();
    (*connection)
        ->call(std::move(pending->call),
               [this, connection, pending](Result<net::HttpResponse> response) {
                 release(connection, response.has_value());
                 pending->finish(std::move(response));
               });
  }
  while (opening_ < std::min(waiting_.size(), kOpeningMax)) open(waiting_.front()->call);
}

// Any reply to the probe shows that the handshake has ended.
void ConnectionPool::open(net::HttpCall probe) {
  probe.method = "GET";
  probe.path = "/version";
  probe.body.clear();
  ++opening_;
  const auto connection = connections_.insert(connections_.end(), create(loop_));
  (*connection)
      ->call(std::move(probe), [this, connection](const Result<net::HttpResponse>& response) {
        --opening_;
        if (!response && !waiting_.empty()) {
          const std::shared_ptr<PendingCall> oldest = std::move(waiting_.front());
          waiting_.pop_front();
          oldest->finish(fail(ErrorCode::kNotFound, response.error().context));
        }
        release(connection, response.has_value());
      });
}

void ConnectionPool::release(Connections::iterator connection, bool is_usable) {
  if (is_usable) {
    idle_.push_back(connection);
  } else {
    loop_.defer([closed = std::move(*connection)] {});  // its callback is running
    connections_.erase(connection);
  }
  dispatch();
}

}  // namespace capstan::lab
