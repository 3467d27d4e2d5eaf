#include "lab/bench/bench_servers.h"

#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <ctime>
#include <filesystem>

#include "lab/run/cluster.h"
#include "lab/run/etcd_cluster.h"

namespace capstan::lab {
namespace {

constexpr char kBenchHost[] = "127.0.0.1";
constexpr char kCompactionFlag[] = "--auto-compaction-retention=1m";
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
  for (ChildProcess* process : processes_) {
    // The whole group, because Redis forks to rewrite its log.
    if (process->running()) ::kill(-process->pid(), SIGKILL);
  }
}

Status BenchServers::start() {
  auto directory = ScratchDirectory::create("capstan-bench-");
  if (!directory) return std::unexpected(directory.error());
  directory_ = std::move(*directory);
  Status started = system_.is_capstan()                 ? start_capstan()
                   : system_.store == BenchStore::kEtcd ? start_etcd()
                                                        : start_redis();
  if (started && topology_.durability == Durability::kSync) await_preallocation();
  return started;
}

// A new node preallocates its WAL, which would delay the syncs of the first load.
void BenchServers::await_preallocation() {
  constexpr Micros kStep = 150 * kMillisecond, kPatience = 10 * kSecond;
  constexpr std::uint64_t kIdleBytes = std::uint64_t{1} << 20;
  const auto written = [this] {
    std::uint64_t sum = 0;
    for (const NodeUsage& node : usage().value_or(std::vector<NodeUsage>()))
      sum += node.written_bytes;
    return sum;
  };
  for (Micros waited = 0; waited < kPatience; waited += kStep) {
    const std::uint64_t before = written();
    if (!loop_.sleep(kStep) || written() < before + kIdleBytes) return;
  }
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
  const bool has_policy = std::ranges::any_of(system_.serve_flags, [](const std::string& flag) {
    return flag.starts_with("--auto-compaction-");
  });
  if (topology_.compacts && options.mode == Mode::kCp && !has_policy) {
    options.serve_flags.emplace_back(kCompactionFlag);
  }
  options.serve_flags.insert(options.serve_flags.end(), system_.serve_flags.begin(),
                             system_.serve_flags.end());
  return await_cluster(std::make_unique<Cluster>(loop_.events(), std::move(options)));
}

Status BenchServers::start_etcd() {
  EtcdOptions options{
      .nodes = topology_.nodes,
      .directory = directory_->path(),
      .program = system_.program,
      .flags = {"--quota-backend-bytes=8000000000", "--logger=zap", "--log-level=error"},
      .with_faults = false};
  if (topology_.compacts) options.flags.emplace_back(kCompactionFlag);
  return await_cluster(std::make_unique<EtcdCluster>(loop_.events(), std::move(options)));
}

// Starts the cluster, and waits until it is ready. With Raft, the first node then leads.
template <class Started>
Status BenchServers::await_cluster(std::unique_ptr<Started> cluster) {
  if (Status ok = cluster->start(); !ok) return ok;
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    endpoints_.push_back({kBenchHost, cluster->port(node)});
    processes_.push_back(&cluster->process(node));
  }
  cluster_ = std::move(cluster);
  // After an interruption the loop does not run again, so no callback outlives `ready`.
  return poll([this] {
    std::optional<bool> ready;
    const auto answer = [&](bool value) {
      ready = value;
      loop_.wake();
    };
    cluster_->count_ready([&](std::uint32_t count) {
      if (count < topology_.nodes) return answer(false);
      cluster_->mode() == Mode::kCp ? cluster_->let_lead(0, answer) : answer(true);
    });
    return loop_.run_until([&] { return ready.has_value(); }) && *ready;
  });
}

Status BenchServers::start_redis() {
  constexpr const char* kAppendFsync[] = {"always", "everysec", "no"};  // by Durability
  const auto await_log = [this](const ServerProcess& server, const char* text) {
    return poll([&] { return file_text(server.output).contains(text); });
  };
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    const Result<std::uint16_t> port = free_port_pair();
    if (!port) return std::unexpected(port.error());
    endpoints_.push_back({kBenchHost, *port});
    const std::string path = directory_->path() + '/' + node_name(node);
    if (Status ok = make_directory(path); !ok) return ok;
    ServerProcess& server = redis_.emplace_back(ServerProcess{node_name(node), path + ".out"});
    const auto set = [&](std::initializer_list<std::string> words) {
      server.command.insert(server.command.end(), words);
    };
    set({system_.program, "--bind", kBenchHost, "--port", std::to_string(*port)});
    set({"--dir", path, "--save", "", "--appendonly", "yes"});
    set({"--appendfsync", kAppendFsync[static_cast<std::size_t>(topology_.durability)]});
    set({"--repl-diskless-sync", "no", "--client-output-buffer-limit", "replica", "0", "0", "0"});
    if (node > 0) set({"--replicaof", kBenchHost, std::to_string(endpoints_.front().port)});
    if (Status ok = server.restart(); !ok) return ok;
    processes_.push_back(server.process.get());
    if (Status ok = await_log(server, "Ready to accept connections"); !ok) return ok;
  }
  for (std::size_t node = 1; node < redis_.size(); ++node) {
    if (Status ok = await_log(redis_[node], "sync: Finished with success"); !ok) return ok;
  }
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
  if (const std::string trouble = cluster_ ? cluster_->trouble() : ""; !trouble.empty()) {
    return fail(ErrorCode::kIo, trouble);
  }
  for (const ServerProcess& server : redis_) {
    if (const std::string trouble = server.trouble(); !trouble.empty())
      return fail(ErrorCode::kIo, trouble);
    const std::string log = file_text(server.output);
    if (log.contains("Connection with master lost") || log.contains("Connection with primary lost"))
      return fail(ErrorCode::kIo, server.name + " lost its primary" + server.last_output());
  }
  return {};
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
    if (clock_getcpuclockid(processes_[node]->pid(), &clock) == 0) clock_gettime(clock, &time);
    sum += static_cast<double>(time.tv_sec) + static_cast<double>(time.tv_nsec) / 1e9;
  }
  return sum;
}

Result<std::vector<NodeUsage>> BenchServers::usage() const {
  std::vector<NodeUsage> nodes;
  for (std::uint32_t node = 0; node < topology_.nodes; ++node) {
    const auto kibibytes = process_figure(processes_[node]->pid(), "status", "RssAnon");
    const auto written = process_figure(processes_[node]->pid(), "io", "write_bytes");
    if (!kibibytes || !written) return std::unexpected((kibibytes ? written : kibibytes).error());
    nodes.push_back({.anonymous_bytes = *kibibytes * 1024, .written_bytes = *written});
  }
  return nodes;
}

std::uint64_t BenchServers::disk_bytes() const {
  std::uint64_t sum = 0;
  std::error_code error;
  for (std::filesystem::recursive_directory_iterator at(directory_->path(), error), end;
       !error && at != end; at.increment(error)) {
    struct stat file = {};
    if (::lstat(at->path().c_str(), &file) != 0) continue;  // a node has removed it
    sum += static_cast<std::uint64_t>(file.st_blocks) * S_BLKSIZE;
  }
  return sum;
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
