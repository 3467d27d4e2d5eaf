#include "core/util/memory_limit.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <initializer_list>

namespace capstan {
namespace {

// A container without a cgroup namespace sees its own group at the mount point, so the walk to the
// root also covers a path that does not exist.
std::uint64_t limit_along_path(const std::string& mount, std::string group,
                               std::initializer_list<const char*> files) {
  std::uint64_t limit = UINT64_MAX;
  for (;; group.resize(group.rfind('/'))) {
    for (const char* file : files) {
      std::uint64_t bytes = 0;  // "max" is no number
      if (std::ifstream(mount + group + '/' + file) >> bytes) limit = std::min(limit, bytes);
    }
    if (!group.contains('/')) return limit;
  }
}

}  // namespace

std::uint64_t cgroup_memory_limit(const std::string& root) {
  const std::string mount = root + "/sys/fs/cgroup";
  std::uint64_t limit = UINT64_MAX;
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string id, controllers, path; std::getline(groups, id, ':') &&
                                          std::getline(groups, controllers, ':') &&
                                          std::getline(groups, path);) {
    if (controllers.empty()) {
      limit = std::min(limit, limit_along_path(mount, path, {"memory.max", "memory.high"}));
    } else if ((',' + controllers + ',').contains(",memory,")) {
      limit = std::min(limit, limit_along_path(mount + "/memory", path, {"memory.limit_in_bytes"}));
    }
  }
  return limit;
}

std::uint64_t resident_memory_limit() {
  const auto physical = static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                        static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  return std::min(physical, cgroup_memory_limit());
}

std::uint64_t process_memory_limit() {
  rlimit data{};
  const std::uint64_t limit = getrlimit(RLIMIT_DATA, &data) == 0 ? data.rlim_cur : UINT64_MAX;
  return std::min(limit, resident_memory_limit());
}

}  // namespace capstan
