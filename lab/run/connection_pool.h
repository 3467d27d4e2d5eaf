// Keeps the TLS connections of an open-loop load to one node.
//
// net::HttpClient keeps few idle connections and closes a connection after a timeout. A slow node
// then costs a handshake per request, which keeps it slow.
//
// Invariants:
// - At most kOpeningMax connections are being opened. A request takes the first that becomes free.
// - Its callback runs once, within its timeout. A later reply only frees the connection.
// - A request that got no connection fails with kNotFound, and is never sent.
#pragma once

#include <cstddef>
#include <deque>
#include <list>
#include <memory>
#include <vector>

#include "net/client/http_client.h"

namespace capstan::lab {

class ConnectionPool final : public net::HttpClient {
 public:
  explicit ConnectionPool(net::Loop& loop) : loop_(loop) {}

  // All calls have the same address, and each has a timeout.
  void call(net::HttpCall call, net::HttpCallback done) override;

 private:
  static constexpr std::size_t kOpeningMax = 4;
  static constexpr Micros kLateReplyWait = 5 * kSecond;

  struct PendingCall;
  // Each client has at most one call open, and thus one connection.
  using Connections = std::list<std::unique_ptr<net::HttpClient>>;

  void dispatch();
  void open(net::HttpCall probe);
  void release(Connections::iterator connection, bool is_usable);

  net::Loop& loop_;
  Connections connections_;
  std::vector<Connections::iterator> idle_;
  std::deque<std::shared_ptr<PendingCall>> waiting_;
  std::size_t opening_ = 0;
};

}  // namespace capstan::lab
