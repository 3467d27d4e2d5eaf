// The memory that this process may use.
#pragma once

#include <cstdint>

namespace capstan::net {

// The smallest of the physical memory, the cgroup's limit and RLIMIT_DATA, in bytes.
std::uint64_t process_memory_limit();

}  // namespace capstan::net
