// Stands between nodes of a store that has no faults of its own, etcd, and holds what they say to
// each other while a cut lasts: nothing is lost, as TCP sends it again after a cut of the network.
//
// Each node announces the port of its proxy as its peers' way to it. Who dials says in etcd's
// header X-Server-From which member it is; who does not say so (a probe) is held during every cut.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/util/result.h"
#include "net/io/uv_tcp.h"

namespace capstan::lab {

class PeerProxy {
 public:
  // In front of this port of the loopback. Loop thread only.
  static Result<std::unique_ptr<PeerProxy>> open(net::Loop& loop, std::uint16_t target);
  ~PeerProxy();

  std::uint16_t port() const { return listener_->port(); }
  // Holds all connections of whom `cut` is true, from now on and until it is asked again. An id has
  // 1 to 16 hex digits; empty: who did not say.
  void hold(std::function<bool(const std::string& member_id)> cut);

 private:
  struct Pair;
  PeerProxy(net::Loop& loop, std::uint16_t target);

  net::Loop& loop_;
  const std::uint16_t target_;
  std::function<bool(const std::string&)> cut_ = [](const std::string&) { return false; };
  std::vector<std::unique_ptr<Pair>> pairs_;
  std::unique_ptr<net::TcpListener> listener_;
};

}  // namespace capstan::lab
