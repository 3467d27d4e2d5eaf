// The flags of `serve` that restrict clients: request limits, connections and web origins.
#pragma once

#include "node/config/options.h"
#include "node/config/serve_config.h"

namespace capstan::node {

Checked<void> read_client_options(const Parsed& parsed, ServeConfig& config);

}  // namespace capstan::node
