#include "lab/run/hosts.h"

#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <utility>

#include "lab/run/sides.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {
namespace {

constexpr char kMark[] = "LAB_HOSTS";  // in the environment: we have moved in
constexpr char kPath[] = "/usr/sbin:/usr/bin:/sbin:/bin";
const std::vector<std::string> kUnshare{"/usr/bin/unshare", "--user", "--map-root-user", "--net",
                                        "--mount"};

// The tools keep their files in /run, which is not ours. A later run of the same process reuses
// the bridge and the hosts.
constexpr char kFirst[] =
    "set -e\n"
    "if ! ip link show lab >/dev/null 2>&1; then\n"
    "mount -t tmpfs none /run\n"
    "ip link set lo up\n"
    "ip link add lab type bridge\n"
    "ip address add 10.77.0.254/24 dev lab\n"
    "ip link set lab up\n"
    "fi\n";
constexpr char kEach[] =
    "if [ ! -e /run/netns/$host ]; then\n"
    "ip netns add $host\n"
    "ip link add $host type veth peer name eth0 netns $host\n"
    "ip link set $host master lab up\n"
    "ip -n $host address add $address/24 dev eth0\n"
    "ip -n $host link set eth0 up\n"
    "ip -n $host link set lo up\n"
    "fi\n"
    "ip netns exec $host iptables -w -L -n >/dev/null\n";

}  // namespace

Status Hosts::move_in() {
  if (std::getenv(kMark) != nullptr) return {};
  const auto cannot = [](const std::string& why) {
    return fail(ErrorCode::kNotFound, "cannot create network namespaces: " + why);
  };
  Result<std::unique_ptr<ScratchDirectory>> directory = ScratchDirectory::create("capstan-hosts-");
  if (!directory) return std::unexpected(directory.error());
  const std::string said = (*directory)->path() + "/said";
  std::vector<std::string> words = kUnshare;
  words.push_back("/bin/true");
  Result<std::unique_ptr<ChildProcess>> trial = ChildProcess::start(words, said);
  if (!trial) return std::unexpected(trial.error());
  while ((*trial)->running()) ::usleep(1000);
  if ((*trial)->ending() != "exited with code 0") return cannot(file_text(said));

  words.back() = std::filesystem::read_symlink("/proc/self/exe");
  for (const std::string& path : {words.back(), said}) {
    if (path.starts_with("/run/"))
      return cannot(path + " is under /run, which is hidden inside the namespaces");
  }
  const std::string line = file_text("/proc/self/cmdline");
  for (std::size_t at = line.find('\0') + 1; at < line.size(); at = line.find('\0', at) + 1) {
    words.emplace_back(line.c_str() + at);
  }
  ::setenv(kMark, "1", 1);
  directory->reset();
  ::execv(words[0].c_str(), exec_array(words).data());
  return cannot("cannot run unshare");
}

Result<std::unique_ptr<Hosts>> Hosts::build(net::Loop& loop, std::uint32_t count,
                                            std::string directory) {
  ::setenv("PATH", kPath, 1);
  std::unique_ptr<Hosts> hosts(new Hosts(loop, count, std::move(directory)));
  std::string script = kFirst;
  for (std::uint32_t host = 0; host < count; ++host) {
    script += "host=" + node_name(host) + " address=" + address(host) + '\n' + kEach;
  }
  std::string failure;
  hosts->run(script, [&](std::string why) {
    failure = std::move(why);
    loop.stop();
  });
  loop.run();
  if (!failure.empty()) return fail(ErrorCode::kIo, "network namespace setup failed: " + failure);
  return hosts;
}

std::vector<std::string> Hosts::under(std::uint32_t host) {
  return {"/usr/bin/env", "ip", "netns", "exec", node_name(host)};
}

void Hosts::run(const std::string& script, std::function<void(std::string)> done) {
  const std::string output = directory_ + "/script" + std::to_string(scripts_.size());
  Result<std::unique_ptr<ChildProcess>> process =
      ChildProcess::start({"/bin/sh", "-c", script}, output);
  if (!process) return done(process.error().context);
  Script& own = *scripts_.emplace_back(std::make_unique<Script>());
  own.process = std::move(*process);
  own.looks = std::make_unique<net::Timer>(loop_);
  own.looks->every(kMillisecond, [&own, output, done = std::move(done)] {
    if (own.process->running()) return;
    const std::string ending = own.process->ending();
    const auto tell = done;
    own.looks->cancel();
    tell(ending == "exited with code 0"
             ? ""
             : "the network script " + ending + ": " + file_text(output));
  });
}

void Hosts::drop(const std::vector<Drop>& drops, std::function<void(std::string)> done) {
  std::string script = "set -e\n";
  for (const Drop& one : drops) {
    const std::string rule = "ip netns exec " + node_name(one.host) + " iptables -w -A ";
    const std::string length =
        one.above_bytes > 0 ? " -m length --length " + std::to_string(one.above_bytes) + ":65535"
                            : "";
    const std::string other = address(one.other) + length + " -j DROP\n";
    if (one.in) script += rule + "INPUT -s " + other;
    if (one.out) script += rule + "OUTPUT -d " + other;
  }
  run(script, std::move(done));
}

void Hosts::heal(std::function<void(std::string)> done) {
  std::string script = "set -e\n";
  for (std::uint32_t host = 0; host < count_; ++host) {
    script += "ip netns exec " + node_name(host) + " iptables -w -F\n";
  }
  run(script, std::move(done));
}

}  // namespace capstan::lab
