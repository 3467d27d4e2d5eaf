// Reads the flags of a node whose data directory may exist.
#pragma once

#include <expected>

#include "node/config/serve_config.h"

namespace capstan::node {

// Like serve_config(), but a node with data also starts if its bootstrap flags are inconsistent.
std::expected<ServeConfig, UsageError> restart_config(const Parsed& parsed);

}  // namespace capstan::node
