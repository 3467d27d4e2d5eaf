// Finds out where the advertised peer address of this node leads.
//
// The probe requests /version with a random number from that address. If the node's own listener
// receives the number, the address leads to the node, through any translation or proxy. If a node
// answers instead, it is another one. Every release since 0.2.0 answers that request.
//
// Invariant: kOtherNode needs an answer. A failed connection proves nothing, because many routers
// do not translate a host's connections to its own public address.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "net/io/uv_tcp.h"
#include "net/io/uv_timer.h"
#include "net/peer/peer_transport.h"

namespace capstan::net {

class AddressProbe final : StreamEvents {
 public:
  // It runs once, in a later turn and within 2 s. It must not destroy the probe.
  using Done = std::move_only_function<void(OwnAddress)>;

  AddressProbe(Loop& loop, const ListenAddress& at, std::shared_ptr<TlsContext> tls, Done done);

  // Takes the first bytes of each accepted connection. Returns true if they are this probe's.
  bool recognises(ByteView first);

 private:
  void on_bytes(ByteView bytes) override;
  void on_close(CloseReason why, const std::string& text) override;
  void finish(OwnAddress::Leads leads, std::string error = {});

  std::string request_line_;
  Done done_;
  Timer timeout_;
  std::unique_ptr<TcpStream> stream_;
};

}  // namespace capstan::net
