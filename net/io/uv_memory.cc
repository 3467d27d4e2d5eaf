#include "net/io/uv_memory.h"

#include <sys/resource.h>
#include <uv.h>

#include <algorithm>

namespace capstan::net {

std::uint64_t process_memory_limit() {
  rlimit data{};
  std::uint64_t limit = getrlimit(RLIMIT_DATA, &data) == 0 ? data.rlim_cur : UINT64_MAX;
  for (const std::uint64_t bytes : {uv_get_total_memory(), uv_get_constrained_memory()}) {
    if (bytes != 0) limit = std::min(limit, bytes);  // 0 means unknown
  }
  return limit;
}

}  // namespace capstan::net
