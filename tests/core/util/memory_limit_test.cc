#include "core/util/memory_limit.h"

#include <doctest/doctest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <string>

#include "tests/support/temp_dir.h"

namespace capstan {
namespace {

std::uint64_t limit_in_tree(const std::string& groups,
                            std::map<std::string, std::string> cgroup_files) {
  const test::TempDir root;
  cgroup_files["../../../proc/self/cgroup"] = groups;
  for (const auto& [name, text] : cgroup_files) {
    const std::filesystem::path path =
        std::filesystem::path(root.path() + "/sys/fs/cgroup/" + name).lexically_normal();
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path) << text << '\n';
  }
  return cgroup_memory_limit(root.path());
}

// The files are those of the kernel's admin guide, cgroup-v2.rst and cgroup-v1/memory.rst.
TEST_CASE("memory limit: the smallest limit of a cgroup and its parents applies") {
  CHECK(limit_in_tree("0::/", {{"memory.max", "268435456"}}) == 268435456);
  CHECK(limit_in_tree("0::/", {{"memory.max", "max"}}) == UINT64_MAX);
  CHECK(limit_in_tree("0::/a/b", {{"a/b/memory.max", "max"}, {"a/memory.max", "7"}}) == 7);
  CHECK(limit_in_tree("0::/a", {{"a/memory.max", "9"}, {"a/memory.high", "8"}}) == 8);
  CHECK(limit_in_tree("0::/a", {{"b/memory.max", "9"}}) == UINT64_MAX);
  CHECK(limit_in_tree("5:cpu:/x\n4:memory:/a\n0::/", {{"memory/a/memory.limit_in_bytes", "6"}}) ==
        6);
  CHECK(limit_in_tree("4:memory:/docker/1f", {{"memory/memory.limit_in_bytes", "5"}}) == 5);
  CHECK(limit_in_tree("", {}) == UINT64_MAX);
}

}  // namespace
}  // namespace capstan
