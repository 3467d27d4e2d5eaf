#include "lab/bench/bench_servers.h"

#include <linux/magic.h>
#include <sys/vfs.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <ctime>

#include "lab/bench/bench_gateway.h"

namespace capstan::lab {
namespace {

constexpr char kBenchHost[] = "127.0.0.1";
constexpr Micros kServerStartTimeout = 60 * kSecond;

// The number after `label` in a file under /proc.
Result<std::uint64_t> process_figure(pid_t pid, const char* file, const std::string& label) {
  const std::string path = "/proc/" + std::to_string(pid) + '/' + file;
  const std::string text = file_text(path);
  const std::size_t at = text.find('\n' + label + ':');
  if (at == std::string::npos) return fail(ErrorCode::kIo, "cannot read " + label + " in " + path);
  return std::strtoull(text.c_str() + at + label.size() + 2, nullptr, 10);
}

}  // namespace

BenchServers::BenchServers(BenchLoop& loop, BenchSystem system, BenchTopology topology)
    : loop_(loop), system_(std::move(system)), topology_(std::move(topology)) {}

BenchServers::~BenchServers() {
  for (const auto& peer : peers_) {
    if (peer->running())
      ::kill(-peer->pid(), SIGKILL);  // its group: Redis forks to rewrite its log
  }
}

Status BenchServers::start() {
  auto directory = ScratchDirectory::create("capstan-bench-");
  if (!directory) return std::unexpected(directory.error());
  directory_ = std::move(*directory);
  if (system_.is_capstan()) return start_capstan();
  if (Status ok = reserve_ports(); !ok) return ok;
  return system_.store == BenchStore::kEtcd ? start_etcd() : start_redis();
}

Status BenchServers::start_capstan() {
  ClusterOptions options;
  options.mode = system_.store == BenchStore::kCp ? Mode::kCp : Mode::kAp;
  options.nodes = topology_.nodes;
  options.executable = system_.program;
  options.directory = directory_->path();
  options.links = topology_.links;
  // The server's default segment size replaces the small one of the other lab commands.
  options.serve_flags = {"--durability=" + std::string(to_text(topology_.durability)),
                         "--wal-segment-bytes=" + std::to_string(kWalSegmentBytes)};
  options.serve_flags.insert(options.serve_flags.end(), system_.serve_flags.begin(),
                             system_.serve_flags.end());
  capstan_ = std::make_unique<Cluster>(loop_.events(), std::move(options));
  if (Status ok = capstan_->start(); !ok) return ok;
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    endpoints_.push_back({kBenchHost, capstan_->port(node)});
  }
  // After an interruption the loop does not run again, so no callback outlives `ready`.
  return poll([this] {
    std::optional<bool> ready;
    const auto answer = [&](bool value) {
      ready = value;
      loop_.wake();
    };
    capstan_->count_ready([&](std::uint32_t count) {
      if (count < topology_.nodes) return answer(false);
      system_.store == BenchStore::kCp ? capstan_->let_lead(0, answer) : answer(true);
    });
    return loop_.run_until([&] { return ready.has_value(); }) && *ready;
  });
}

Status BenchServers::reserve_ports() {
  while (endpoints_.size() < topology_.nodes) {
    const Result<std::uint16_t> port = free_port_pair();
    if (!port) return std::unexpected(port.error());
    endpoints_.push_back({kBenchHost, *port});
  }
  return {};
}

Status BenchServers::start_etcd() {
  const auto peer_url = [this](std::uint32_t node) {
    return "http://" + endpoints_[node].host + ':' + std::to_string(endpoints_[node].port + 1);
  };
  std::string members;
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    members += (node == 0 ? "" : ",") + node_name(node) + '=' + peer_url(node);
  }
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    const std::string url = "http://" + endpoints_[node].name();
    Status ok =
        spawn({system_.program, "--name=" + node_name(node), "--data-dir=" + path_of(node),
               "--listen-client-urls=" + url, "--advertise-client-urls=" + url,
               "--listen-peer-urls=" + peer_url(node),
               "--initial-advertise-peer-urls=" + peer_url(node), "--initial-cluster=" + members,
               "--quota-backend-bytes=8000000000", "--logger=zap", "--log-level=error"});
    if (!ok) return ok;
  }
  return poll([this] {
    const Result<BenchEndpoint> leader = find_leader(loop_, endpoints_, nullptr);
    if (!leader) return false;
    std::swap(endpoints_.front().port,
              std::ranges::find(endpoints_, leader->port, &BenchEndpoint::port)->port);
    return all_know_a_leader(loop_, endpoints_);
  });
}

Status BenchServers::start_redis() {
  constexpr const char* kAppendFsync[] = {"always", "everysec", "no"};  // by Durability
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    if (Status ok = make_directory(path_of(node)); !ok) return ok;
    std::vector<std::string> command{system_.program};
    const auto set = [&](std::initializer_list<std::string> words) {
      command.insert(command.end(), words);
    };
    set({"--bind", kBenchHost, "--port", std::to_string(endpoints_[node].port)});
    set({"--dir", path_of(node), "--save", "", "--appendonly", "yes"});
    set({"--appendfsync", kAppendFsync[static_cast<std::size_t>(topology_.durability)]});
    set({"--repl-diskless-sync", "no", "--client-output-buffer-limit", "replica", "0", "0", "0"});
    if (node > 0) set({"--replicaof", kBenchHost, std::to_string(endpoints_.front().port)});
    if (Status ok = spawn(command); !ok) return ok;
    if (Status ok = poll([&] { return logged(node, "Ready to accept connections"); }); !ok) {
      return ok;
    }
  }
  return poll([this] { return logged(1, "sync: Finished with success"); });
}

Status BenchServers::spawn(const std::vector<std::string>& command) {
  auto process = ChildProcess::start(command, path_of(peers_.size()) + ".out");
  if (!process) return std::unexpected(process.error());
  peers_.push_back(std::move(*process));
  return {};
}

Status BenchServers::poll(const std::function<bool()>& ready) {
  const Micros deadline = net::Loop::clock().monotonic + kServerStartTimeout;
  while (!ready()) {
    if (Status ok = check(); !ok) return ok;
    if (!loop_.sleep(20 * kMillisecond)) return fail(ErrorCode::kBusy, "interrupted");
    if (net::Loop::clock().monotonic > deadline) {
      return fail(ErrorCode::kBusy,
                  "the cluster was not ready within " + flag_duration(kServerStartTimeout));
    }
  }
  return {};
}

Status BenchServers::check() {
  if (const std::string trouble = capstan_ ? capstan_->trouble() : ""; !trouble.empty()) {
    return fail(ErrorCode::kIo, trouble);
  }
  for (std::uint32_t node = 0; node < peers_.size(); ++node) {
    const std::string log = file_text(path_of(node) + ".out");
    std::string why = peers_[node]->ending();
    const bool alone =
        log.contains("Connection with master lost") || log.contains("Connection with primary lost");
    if (why.empty() && alone) why = "lost its primary";
    if (why.empty()) continue;
    return fail(ErrorCode::kIo,
                node_name(node) + ' ' + why + "; last output:\n" +
                    log.substr(log.size() - std::min<std::size_t>(log.size(), 600)));
  }
  return {};
}

bool BenchServers::logged(std::uint32_t first_node, std::string_view text) const {
  for (std::size_t node = first_node; node < peers_.size(); ++node) {
    if (!file_text(path_of(node) + ".out").contains(text)) return false;
  }
  return true;
}

pid_t BenchServers::pid_of(std::uint32_t node) const {
  return capstan_ ? capstan_->process(node).pid() : peers_[node]->pid();
}

std::string BenchServers::path_of(std::size_t node) const {
  return directory_->path() + '/' + node_name(static_cast<std::uint32_t>(node));
}

bool BenchServers::data_in_memory() const {
  struct statfs system = {};
  return ::statfs(directory_->path().c_str(), &system) == 0 && system.f_type == TMPFS_MAGIC;
}

double BenchServers::cpu_seconds() const {
  double sum = 0;
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    clockid_t clock = {};
    timespec time = {};
    // These fail only for a process that has ended, which check() reports.
    if (clock_getcpuclockid(pid_of(node), &clock) == 0) clock_gettime(clock, &time);
    sum += static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
  }
  return sum;
}

Result<std::vector<NodeUsage>> BenchServers::usage() const {
  std::vector<NodeUsage> nodes;
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    const auto kibibytes = process_figure(pid_of(node), "status", "RssAnon");
    const auto written = process_figure(pid_of(node), "io", "write_bytes");
    if (!kibibytes || !written) return std::unexpected((kibibytes ? written : kibibytes).error());
    nodes.push_back({.anonymous_bytes = *kibibytes * 1024, .written_bytes = *written});
  }
  return nodes;
}

void BenchServers::settle(Micros patience) {
  constexpr Micros kStep = 50 * kMillisecond;
  constexpr double kIdleCores = 0.1;
  for (Micros waited = 0; waited < patience; waited += kStep) {
    const double before = cpu_seconds();
    if (!loop_.sleep(kStep) || (cpu_seconds() - before) * kSecond < kIdleCores * kStep) return;
  }
}

}  // namespace capstan::lab
