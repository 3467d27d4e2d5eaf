// The memory use of this process, from /proc. All sizes are 0 if it cannot be read.
#pragma once

#include <cstdint>

namespace capstan::node {

struct ProcessMemory {
  std::uint64_t virtual_bytes = 0;
  std::uint64_t resident_bytes = 0;
  std::uint64_t anonymous_bytes = 0;  // resident, and not backed by a file
};

ProcessMemory process_memory();

}  // namespace capstan::node
