// Opens the LMDB backend for a given amount of memory.
#pragma once

#include "core/storage/base.h"

namespace capstan {

// The overload in core/storage/base.h passes the memory limit of the process.
Result<std::unique_ptr<Base>> open_lmdb_base(const std::string& directory, std::uint64_t map_bytes,
                                             std::uint64_t memory_bytes);

}  // namespace capstan
