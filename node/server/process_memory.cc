#include "node/server/process_memory.h"

#include <unistd.h>

#include <cinttypes>
#include <cstdio>

namespace capstan::node {

ProcessMemory process_memory() {
  std::FILE* statm = std::fopen("/proc/self/statm", "re");
  if (statm == nullptr) return {};
  std::uint64_t pages = 0, resident = 0, shared = 0;
  const int fields =
      std::fscanf(statm, "%" SCNu64 " %" SCNu64 " %" SCNu64, &pages, &resident, &shared);
  std::fclose(statm);
  if (fields != 3) return {};
  const auto page = static_cast<std::uint64_t>(sysconf(_SC_PAGESIZE));
  return {.virtual_bytes = pages * page,
          .resident_bytes = resident * page,
          .anonymous_bytes = (resident - shared) * page};
}

}  // namespace capstan::node
