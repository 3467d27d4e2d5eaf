// The one address of a cluster for an unmodified client. Loop thread only.
//
// The proxy follows the requests and replies of a Redis connection, and records them. It asks the
// router for a node whenever no reply is outstanding, and first restores the connection's state
// there. It only copies the bytes of other protocols, and of a connection that has subscribed.
//
// Invariants
//   - A client gets exactly the replies to its own requests, in their order.
//   - A connection keeps its node during a transaction, a watch, a blocking call or a pipeline.
//   - A slow reader slows its sender instead of filling this process's memory.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "lab/program/redis_state.h"
#include "lab/program/request_router.h"
#include "net/io/uv_tcp.h"

namespace capstan::lab {

class ClientProxy {
 public:
  using PortOf = std::function<std::uint16_t(std::uint32_t node)>;

  // `router` outlives the proxy. `on_message` precedes the delivery of each read from a client. It
  // may call hold().
  ClientProxy(net::Loop& loop, RequestRouter& router, PortOf port_of,
              std::function<void(ByteView)> on_message);
  ~ClientProxy();

  // Port 0 takes any free one. A fixed port also serves ::1, for clients of "localhost".
  Status listen(std::uint16_t port);
  std::uint16_t port() const { return listeners_.front()->port(); }
  // Its times are on the monotonic clock.
  ProxyTraffic& traffic() { return traffic_; }
  std::size_t open_sockets() const { return sockets_; }

  // Call every millisecond. It passes on the requests and replies whose time has come.
  void advance();
  // While this is on, the bytes of all clients wait. Replies continue.
  void hold(bool on);
  // Ends all connections and frees the port.
  void close();

 private:
  class Relay;

  net::Loop& loop_;
  RequestRouter& router_;
  PortOf port_of_;
  std::function<void(ByteView)> on_message_;
  RedisNodeState node_state_;
  ProxyTraffic traffic_;
  std::size_t sockets_ = 0;
  std::vector<std::unique_ptr<net::TcpListener>> listeners_;
  std::map<std::uint64_t, std::unique_ptr<Relay>> relays_;
  std::set<std::uint64_t> delayed_;  // the relays that wait for a time
  std::vector<std::uint64_t> finished_;
  bool holds_ = false;
};

}  // namespace capstan::lab
