#include "lab/bench/bench_systems.h"

#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <map>

#include "core/util/ascii.h"
#include "lab/run/child_process.h"

namespace capstan::lab {
namespace {

constexpr Micros kVersionTimeout = 30 * kSecond;

// The first line that the program prints for --version.
Result<std::string> version_line(BenchLoop& loop, const std::string& program) {
  const auto directory = ScratchDirectory::create("capstan-bench-");
  if (!directory) return std::unexpected(directory.error());
  const std::string output = (*directory)->path() + "/version";
  const auto process = ChildProcess::start({program, "--version"}, output);
  if (!process) return std::unexpected(process.error());
  const Micros deadline = net::Loop::clock().monotonic + kVersionTimeout;
  while ((*process)->running()) {
    if (!loop.sleep(5 * kMillisecond)) return fail(ErrorCode::kBusy, "interrupted");
    if (net::Loop::clock().monotonic > deadline) {
      return fail(ErrorCode::kBusy, program + " --version did not finish");
    }
  }
  const std::string text = file_text(output);
  return text.substr(0, text.find('\n'));
}

Status identify_system(BenchLoop& loop, BenchSystem& system) {
  const Result<std::string> line = version_line(loop, system.program);
  if (!line) return std::unexpected(line.error());
  const std::string product = ascii_lower(line->substr(0, line->find(' ')));
  // Valkey is often installed as redis-server. Its version 7 calls itself "Server".
  const bool valkey = product == "valkey" || product == "server";
  const bool expected = system.is_capstan()                 ? product == "capstan"
                        : system.store == BenchStore::kEtcd ? product == "etcd"
                                                            : valkey || product == "redis";
  const std::size_t from = line->find_first_of("0123456789");
  if (!expected || from == std::string::npos) {
    return fail(ErrorCode::kInvalid, system.program + " is not " +
                                         (system.is_capstan() ? "Capstan" : system.name) +
                                         "; --version printed \"" + *line + '"');
  }
  if (system.store == BenchStore::kRedis) system.name = valkey ? "Valkey" : "Redis";
  system.version = line->substr(from, line->find(' ', from) - from);
  return {};
}

}  // namespace

std::string BenchSystem::conditions(Durability durability) const {
  constexpr const char* kRedisSyncs[] = {"always", "everysec, while Capstan syncs every 100 ms",
                                         "no"};
  if (is_capstan()) return {};
  if (store == BenchStore::kEtcd) {
    return label() +
           " replicates and reads as CP does, over gRPC. Each keeps its default election timeout.";
  }
  return label() +
         " replicates asynchronously as AP does, but only its primary accepts writes. It uses RESP "
         "and appendfsync " +
         kRedisSyncs[static_cast<std::size_t>(durability)] +
         ". Its CPU time excludes the processes that rewrite its log.";
}

std::optional<BenchPeer> BenchPeer::parse(std::string_view item) {
  const std::size_t equals = item.find('=');
  BenchPeer peer{.store = ascii_lower(item.substr(0, equals))};
  if (equals != std::string_view::npos) {
    peer.program = item.substr(equals + 1);
    if (peer.program.empty()) return std::nullopt;
  }
  for (const char* known : {"etcd", "redis", "valkey", "capstan"}) {
    if (peer.store == known) return peer;
  }
  return std::nullopt;
}

Result<std::string> BenchPeer::find_program() const {
  if (program.empty() && store == "capstan") {
    if (std::string self = own_executable(); !self.empty()) return self;
    return fail(ErrorCode::kIo, "cannot read /proc/self/exe.");
  }
  if (program.contains('/')) {
    std::error_code ignored;
    if (std::filesystem::is_regular_file(program, ignored) &&
        ::access(program.c_str(), X_OK) == 0) {
      return program;
    }
    return fail(ErrorCode::kNotFound, program + " is not an executable file.");
  }
  const std::string name = !program.empty() ? program : store == "etcd" ? store : store + "-server";
  if (std::string file = program_on_path(name); !file.empty()) return file;
  return fail(
      ErrorCode::kNotFound,
      name + " was not found in PATH" +
          (program.empty() ? "; on Debian, install the " + store + "-server package." : "."));
}

Status identify_systems(BenchLoop& loop, std::vector<BenchSystem>& systems) {
  std::map<std::string, int> names, labels;
  for (BenchSystem& system : systems) {
    if (Status ok = identify_system(loop, system); !ok) return ok;
    ++names[system.name];
  }
  for (BenchSystem& system : systems) {
    if (names[system.name] == 1) continue;
    system.name = system.label();
    if (const int copy = ++labels[system.name]; copy > 1)
      system.name += " #" + std::to_string(copy);
  }
  return {};
}

}  // namespace capstan::lab
