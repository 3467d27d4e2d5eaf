// Holds requests of the etcd gateway while the node has no leader.
//
// Some etcd clients, such as Patroni 3.0, try another member only after a timeout. An immediate
// refusal would keep them on an isolated member.
//
// A held request is not in any engine, so it is certainly not applied. It runs again when the node
// has a leader or the wait expires, and that attempt decides the reply. The request is dropped if
// its client leaves before then.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "core/util/time.h"
#include "net/service/handler.h"
#include "net/service/http_message.h"

namespace capstan::net {

// etcd's request timeout with its default election timeout.
inline constexpr Micros kLeaderWaitTimeout = 7 * kSecond;
inline constexpr std::size_t kLeaderWaitsMax = 4096;
inline constexpr std::size_t kLeaderWaitBytesMax = std::size_t{32} << 20;

class LeaderWaits {
 public:
  using Serve = std::move_only_function<void(HttpRequest&&, HttpAnswer&&)>;

  explicit LeaderWaits(const Handler& handler) : handler_(handler) {}

  // False if the node has a leader, the client asked to fail fast, or too many requests are held.
  bool should_hold(const HttpRequest& request) const;
  // Returns a deferred reply. `serve` runs the request again, with `fail_fast` set once its
  // `waits_until` has passed. `at_shutdown` is the reply if the node stops before then.
  HttpReply hold(HttpRequest request, Serve serve, HttpReply at_shutdown);
  // Runs the requests whose wait has ended, oldest first.
  void tick(Micros now);

 private:
  struct Wait;
  class Later;

  void add(const std::shared_ptr<Wait>& wait);

  const Handler& handler_;
  // Abandoned requests count towards the limits until the next tick.
  std::vector<std::weak_ptr<Wait>> waits_;
  std::size_t bytes_ = 0;
};

}  // namespace capstan::net
