// Resolves host names without blocking the event loop, other names or shutdown.
//
// getaddrinfo() cannot be cancelled, so each name gets a detached thread, and all callers that ask
// for the name meanwhile share its result. A caller may give up before a slow name server answers.
//
// The last good addresses of a name do not expire. They are the result of a failed lookup, and a
// caller gets them at once while lookups are slow. Each successful lookup replaces them.
#pragma once

#include <sys/socket.h>

#include <cstdint>
#include <expected>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "net/io/uv_loop.h"

namespace capstan::net {

// At least one address, IPv4 first and with port 0; or the reason for the failure.
using Resolved = std::expected<std::vector<sockaddr_storage>, std::string>;

Resolved resolve_blocking(const std::string& host);
std::string ip_text(const sockaddr_storage& address);  // without brackets and port

class Resolver {
 public:
  using Lookup = std::function<Resolved(const std::string& host)>;
  using Done = std::function<void(const Resolved&)>;

  explicit Resolver(Loop& loop, Lookup lookup = resolve_blocking);
  Resolver(const Resolver&) = delete;
  ~Resolver();  // does not wait for lookups

  // Calls `done` on the loop's thread, at once or later, unless `owner` has expired by then.
  void resolve(const std::string& host, std::weak_ptr<void> owner, Done done);

 private:
  struct Mailbox;
  struct Waiter {
    std::weak_ptr<void> owner;
    Done done;
  };
  struct Name {
    bool running = false;
    bool was_slow = false;  // its last lookup
    Micros started = 0;
    std::vector<Waiter> waiters;
    std::vector<sockaddr_storage> last_good;
  };

  void start(const std::string& host);
  void finish(const std::string& host, const Resolved& result);

  Loop& loop_;
  Lookup lookup_;
  std::shared_ptr<Mailbox> mailbox_;
  std::map<std::string, Name> names_;
};

}  // namespace capstan::net
