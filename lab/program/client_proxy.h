// The one address of a cluster for an unmodified client. It works for every protocol, because it
// only copies bytes. Loop thread only.
//
// Invariants: a connection stays with one node, its bytes keep their order, and a slow reader slows
// its sender instead of filling this process's memory.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "net/io/uv_tcp.h"

namespace capstan::lab {

class ClientProxy {
 public:
  // Returns the loopback port of the node for a connection. Connections count from 0.
  using Route = std::function<std::uint16_t(std::uint64_t connection)>;

  // `on_message` precedes the delivery of each read from a client. It may call hold().
  ClientProxy(net::Loop& loop, Route route, std::function<void(ByteView)> on_message);
  ~ClientProxy();

  // Port 0 takes any free one. A fixed port also serves ::1, for clients of "localhost".
  Status listen(std::uint16_t port);
  std::uint16_t port() const { return listeners_.front()->port(); }
  std::uint64_t connections() const { return accepted_; }

  // While this is on, the bytes of all clients wait. Replies continue.
  void hold(bool on);
  // Ends all connections and frees the port.
  void close();

 private:
  class Relay;

  net::Loop& loop_;
  Route route_;
  std::function<void(ByteView)> on_message_;
  std::vector<std::unique_ptr<net::TcpListener>> listeners_;
  std::map<std::uint64_t, std::unique_ptr<Relay>> relays_;
  std::uint64_t accepted_ = 0;
  bool holds_ = false;
};

}  // namespace capstan::lab
