// The memory that this process may use.
//
// libuv reads cgroup v2 only from release 1.45, and ignores the limits of parent groups.
#pragma once

#include <cstdint>
#include <string>

namespace capstan {

// The smallest memory limit of the process's cgroup and its parents, in cgroup v1 or v2. It is
// UINT64_MAX without a limit. `root` is prepended to the paths /proc and /sys.
std::uint64_t cgroup_memory_limit(const std::string& root = "");
// The smaller of the physical memory and the cgroup's limit. The page cache counts towards it.
std::uint64_t resident_memory_limit();
// The smaller of resident_memory_limit() and RLIMIT_DATA.
std::uint64_t process_memory_limit();

}  // namespace capstan
