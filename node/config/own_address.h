// Checks the configured addresses against the host and its network, before a node writes anything.
#pragma once

#include "core/util/result.h"
#include "net/io/uv_loop.h"
#include "node/config/serve_config.h"

namespace capstan::node {

// If the node's own host name resolves to a loopback address and another member is remote, this
// adds listeners at the address that faces that member. It runs `loop` for at most 2 s.
//
//   errors  kInvalid    only at the first start: another node answers at this node's address, or
//                       this node would join other hosts with a loopback address
//           kTemporary  a listen address does not belong to this host
Status settle_own_address(net::Loop& loop, ServeConfig& config, bool is_first_start);

}  // namespace capstan::node
