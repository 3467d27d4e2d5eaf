// Finds out whether a running cluster is dialling this node, before the node creates its data.
#pragma once

#include <optional>

#include "net/peer/peer_hello.h"
#include "net/peer/peer_transport.h"

namespace capstan::net {

struct DiallerPatience {
  Micros for_connection;
  Micros for_handshake;  // applies instead while an accepted connection is open
};

// Runs `loop` and listens on `options.listen`. Returns the first handshake from a formed cluster
// with the same token. It sends no reply and closes the ports again.
std::optional<Hello> wait_for_dialler(Loop& loop, const PeerOptions& options,
                                      DiallerPatience patience);

}  // namespace capstan::net
