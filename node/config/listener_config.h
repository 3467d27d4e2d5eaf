// The addresses in the configuration of `serve`: the listeners, the advertised URLs and the list of
// initial members, in the short form (--listen, --join) or in etcd's form.
#pragma once

#include <vector>

#include "net/peer/peer_transport.h"
#include "net/service/door_options.h"
#include "node/config/options.h"
#include "node/config/serve_config.h"

namespace capstan::node {

// Sets the name, the members, the listeners and the advertised URLs. It needs the mode, `joins` and
// the highest cluster version.
Checked<void> read_listeners(const Parsed& parsed, ServeConfig& config);

// The client listeners, then the HTTP listeners, then the metrics listeners. An address that is
// listed with and without TLS appears once.
std::vector<net::DoorAddress> door_addresses(const ServeConfig& config);

// The settings that every peer connection needs: mode, token, listeners and TLS.
net::PeerOptions peer_connection_options(const ServeConfig& config);

}  // namespace capstan::node
