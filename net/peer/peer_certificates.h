// Checks that the certificate of an incoming peer connection belongs to a member's host. Without
// this check, any client with a certificate of the same CA could act as a peer.
//
// etcd requires the subject alternative names (SANs) to cover the source address. A certificate
// for a host in the member list is accepted too, because release 0.1.0 required nothing else and
// its clusters must survive an upgrade. As in etcd, a certificate without SANs passes.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "net/io/uv_loop.h"
#include "net/io/uv_resolver.h"
#include "net/io/uv_tcp.h"

namespace capstan::net {

class PeerCertificateCheck {
 public:
  enum class Verdict : std::uint8_t { kAccepted, kRejected, kResolving };

  explicit PeerCertificateCheck(Loop& loop) : loop_(loop), resolver_(loop) {}

  // After kResolving, close the connection. The peer's next attempt finds the addresses cached.
  Verdict check(const TcpStream& stream, const std::vector<std::string>& member_hosts);

 private:
  struct Name {
    std::set<std::string> addresses;
    bool resolved = false;
    Micros refresh_at = 0;
  };
  const Name& look_up(const std::string& name);

  Loop& loop_;
  Resolver resolver_;
  std::map<std::string, Name> names_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();
};

}  // namespace capstan::net
