// Reads a whole LMDB backend to find corruption before a client does.
#pragma once

#include <stop_token>

#include "core/storage/base.h"
#include "core/util/result.h"

namespace capstan::node {

// Verifies the checksum of every record, and in AP mode the bucket digests too. It returns success
// early on a stop request. Any thread may call it.
Status scrub_backend(const Base& base, Mode mode, const std::stop_token& stop);

}  // namespace capstan::node
