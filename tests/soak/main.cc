//   soak [--mode=cp|ap] [--seconds=N] [--seed=N]    cp, 60, 1; exit 0: all holds, 1: it does not,
//                                                   2: it could not be run
#include <charconv>
#include <csignal>
#include <cstdio>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>

#include "tests/soak/ap_soak.h"
#include "tests/soak/cp_soak.h"

namespace capstan::soak {
namespace {

std::optional<std::uint64_t> number_of(std::string_view arg, std::string_view flag) {
  if (!arg.starts_with(flag)) return std::nullopt;
  arg.remove_prefix(flag.size());
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(arg.data(), arg.data() + arg.size(), value);
  if (error != std::errc{} || end != arg.data() + arg.size()) return std::nullopt;
  return value;
}

int run(int argc, char** argv) {
  SoakOptions options;
  for (int i = 1; i < argc; ++i) {
    const std::string_view arg = argv[i];
    if (const auto seconds = number_of(arg, "--seconds=")) {
      options.length = static_cast<Micros>(*seconds) * kSecond;
    } else if (const auto seed = number_of(arg, "--seed=")) {
      options.seed = *seed;
    } else if (arg == "--mode=cp" || arg == "--mode=ap") {
      options.mode = arg == "--mode=ap" ? Mode::kAp : Mode::kCp;
    } else {
      std::fprintf(stderr, "soak [--mode=cp|ap] [--seconds=N] [--seed=N]\n");
      return 2;
    }
  }
  std::signal(SIGPIPE, SIG_IGN);
  const std::filesystem::path here = std::filesystem::read_symlink("/proc/self/exe").parent_path();
  options.program = (here.parent_path() / "capstan").string();
  options.shim = (here / "liblossy_disk.so").string();
  const std::string wrong =
      options.mode == Mode::kAp ? ApSoak(options).run() : CpSoak(options).run();
  if (wrong.empty()) return 0;
  std::printf("RED  %s\n", wrong.c_str());
  return 1;
}

}  // namespace
}  // namespace capstan::soak

int main(int argc, char** argv) { return capstan::soak::run(argc, argv); }
