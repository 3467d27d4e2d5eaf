#include "node/server/probe_responder.h"

#include <chrono>
#include <condition_variable>
#include <utility>

#include "core/util/check.h"
#include "net/io/uv_loop.h"
#include "node/server/health_monitor.h"

namespace capstan::node {

ProbeResponder::ProbeResponder(net::DoorOptions options, const net::Door* blocked, std::string name,
                               std::string activity)
    : name_(std::move(name)),
      activity_(std::move(activity)),
      thread_(std::bind_front(&ProbeResponder::serve, this), std::move(options), blocked) {}

void ProbeResponder::set_activity(std::string activity) {
  const std::scoped_lock lock(mutex_);
  activity_ = std::move(activity);
}

Status ProbeResponder::watch_disk(const std::function<Status()>& operation) {
  std::unique_lock lock(mutex_);
  CAPSTAN_ASSERT(!disk_busy_since_);
  disk_busy_since_ = net::Loop::clock().monotonic;
  lock.unlock();
  Status done = operation();
  lock.lock();
  disk_busy_since_.reset();
  return done;
}

void ProbeResponder::serve(const std::stop_token& stop, net::DoorOptions options,
                           const net::Door* blocked) const {
  if (blocked != nullptr) {
    std::unique_lock lock(mutex_);
    std::condition_variable_any().wait_for(lock, stop, std::chrono::microseconds(kDiskStallUnready),
                                           [] { return false; });
  }
  if (stop.stop_requested()) return;
  net::Loop loop;
  const auto door =
      net::Door::open_for_probes(loop, [this] { return health(); }, std::move(options), blocked);
  if (!door) return;
  const std::stop_callback on_stop(stop, [&loop] { loop.post([&loop] { loop.stop(); }); });
  loop.run();
}

net::Health ProbeResponder::health() const {
  const std::scoped_lock lock(mutex_);
  const Micros stalled = disk_busy_since_ ? net::Loop::clock().monotonic - *disk_busy_since_ : 0;
  std::string cause = name_ + " is " + activity_;
  if (stalled >= kSecond) cause += "; disk I/O has been stalled for " + seconds_text(stalled);
  const bool live = stalled < kDiskStallDead;
  return {.live = live,
          .ready = false,
          .checks = {{"disk", live, live ? "" : cause}, {"progress", false, cause}}};
}

}  // namespace capstan::node
