// Decompresses the request messages of calls with "grpc-encoding: gzip".
#pragma once

#include <cstddef>
#include <expected>
#include <string>

#include "core/util/types.h"
#include "net/service/reasons.h"

namespace capstan::net {

// Fails if `message` is not complete gzip data, or as soon as the result exceeds `bytes_max`.
std::expected<std::string, CallEnd> inflate_message(ByteView message, std::size_t bytes_max);

}  // namespace capstan::net
