// The memory use of this process, from /proc. Both sizes are 0 if it cannot be read.
#pragma once

#include <cstdint>

namespace capstan::node {

struct ProcessMemory {
  std::uint64_t virtual_bytes = 0;
  std::uint64_t resident_bytes = 0;
};

ProcessMemory process_memory();

}  // namespace capstan::node
