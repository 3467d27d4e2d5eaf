#include "tests/support/shell.h"

#include <doctest/doctest.h>
#include <sys/wait.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "tests/support/checkout/source_dir.h"
#include "tests/support/skip.h"

namespace capstan::test {
namespace {

// As one word of the shell.
std::string quoted(const std::string& text) {
  std::string out = "'";
  for (const char c : text) out += c == '\'' ? std::string("'\\''") : std::string(1, c);
  return out + "'";
}

}  // namespace

bool installed(const char* path) {
  if (std::filesystem::exists(path)) return true;
  skip(std::string(path) + " is not installed");
  return false;
}

std::string capstan_program() {
  if (const char* named = std::getenv("CAPSTAN_PROGRAM")) return named;
  return (std::filesystem::read_symlink("/proc/self/exe").parent_path().parent_path() / "capstan")
      .string();
}

std::string etcd_program() {
  const std::string of_system = "/usr/bin/etcd";
  return std::filesystem::exists(of_system) ? of_system
                                            : test::source_dir() + "/build/etcd" + of_system;
}

Said run_line(const std::string& line) {
  FILE* pipe = popen(("timeout 60 sh -c " + quoted(line) + " 2>&1").c_str(), "r");
  REQUIRE(pipe != nullptr);
  Said said;
  std::array<char, 4096> buffer;
  for (std::size_t n; (n = fread(buffer.data(), 1, buffer.size(), pipe)) > 0;) {
    said.out.append(buffer.data(), n);
  }
  const int status = pclose(pipe);
  said.code = WIFEXITED(status) ? WEXITSTATUS(status) : -1;
  return said;
}

}  // namespace capstan::test
