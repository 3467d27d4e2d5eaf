// Answers health checks on the client addresses while the event loop cannot: during the copy of a
// joining node's snapshot, and during a stalled write of a state file.
//
// The responder has its own thread and never touches the node's state. The event loop stays blocked
// until its work is done, so the responder changes no ordering. It accepts only new connections,
// refuses their other requests with the cause, and closes them when it is destroyed.
//
// Readiness always fails. Liveness fails only if one disk operation takes kDiskStallDead.
// The owner must not use its door or the TLS context of `options` while a responder exists.
#pragma once

#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "net/door/door.h"

namespace capstan::node {

class ProbeResponder {
 public:
  // Without `blocked`, it binds the addresses at once. With it, it accepts from that door's sockets
  // after kDiskStallUnready, so that a shorter wait refuses no client. It does nothing if it cannot
  // listen. `activity` completes the sentence "NAME is ...".
  ProbeResponder(net::DoorOptions options, const net::Door* blocked, std::string name,
                 std::string activity);

  void set_activity(std::string activity);
  // Runs `operation` on the calling thread, and reports it if it stalls. Calls do not nest.
  Status watch_disk(const std::function<Status()>& operation);

 private:
  void serve(const std::stop_token& stop, net::DoorOptions options, const net::Door* blocked) const;
  net::Health health() const;

  const std::string name_;
  mutable std::mutex mutex_;
  std::string activity_;
  std::optional<Micros> disk_busy_since_;
  std::jthread thread_;  // last, because it uses the other members
};

}  // namespace capstan::node
