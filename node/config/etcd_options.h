// Validates etcd's options for request limits, gRPC connections, watches, learners and tokens.
#pragma once

#include "node/config/options.h"
#include "node/config/serve_config.h"

namespace capstan::node {

// Requires the client memory limit and the token TTL in `config`.
Checked<void> read_etcd_options(const Parsed& parsed, ServeConfig& config);

}  // namespace capstan::node
