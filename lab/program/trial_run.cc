#include "lab/program/trial_run.h"

#include <csignal>
#include <deque>
#include <fstream>
#include <utility>

#include "lab/program/junit_files.h"
#include "lab/program/node_history.h"
#include "lab/program/service_calls.h"
#include "lab/program/test_timeline.h"
#include "lab/program/trial_faults.h"
#include "lab/run/child_process_group.h"
#include "lab/run/experiment_driver.h"
#include "lab/run/process_run.h"
#include "node/config/descriptor_limit.h"

namespace capstan::lab {
namespace {

// The first and the last MiB of a file.
std::string bounded_output(const std::string& path) {
  constexpr std::streamoff kPart = 1 << 20;
  std::ifstream file(path, std::ios::binary | std::ios::ate);
  const std::streamoff size = file.tellg();
  if (size <= 2 * kPart) return file_text(path);
  std::string head(kPart, '\0'), tail = head;
  file.seekg(0).read(head.data(), kPart).seekg(size - kPart).read(tail.data(), kPart);
  return head + "\n[" + std::to_string(size - 2 * kPart) + " bytes omitted]\n" + tail;
}

ProcessGroup::Variables program_variables(std::uint16_t port) {
  const std::string address = "127.0.0.1:" + std::to_string(port);
  ProcessGroup::Variables variables = ProcessGroup::inherited_variables();
  variables["REDIS_URL"] = "redis://" + address;
  variables["ETCD_ENDPOINTS"] = "http://" + address;
  variables["CAPSTAN_ENDPOINTS"] = address;
  // etcdctl refuses --endpoints while this is set, but an inherited value names another cluster.
  if (variables.contains("ETCDCTL_ENDPOINTS")) variables["ETCDCTL_ENDPOINTS"] = "http://" + address;
  return variables;
}

class ProgramLoad final : public ExperimentLoad {
 public:
  ProgramLoad(net::Loop& loop, Cluster& cluster, const ProgramOptions& options,
              const Deployment& deployment, Trial trial, const std::string& directory)
      : cluster_(cluster),
        options_(options),
        output_path_(directory + "/program.out"),
        reports_(options.command, options.junit, directory),
        router_(options, deployment, trial),
        proxy_(
            loop, router_, [&cluster](std::uint32_t node) { return cluster.port(node); },
            [this](ByteView bytes) { on_message(bytes); }),
        faults_(cluster, proxy_, router_, options, deployment, trial) {}

  Status listen() { return proxy_.listen(options_.port); }

  // Scripts, streams and quorums become available shortly after the nodes are ready.
  bool prepare() override {
    if (is_prepared_ || !poll_.begin(cluster_.now(), 10 * kMillisecond)) return is_prepared_;
    const auto count = ready_counter(cluster_.size(), [this](std::uint32_t ready) {
      poll_.end();
      is_prepared_ = ready == cluster_.size();
    });
    for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
      cluster_.status(node, [count, node](const Result<StatusResult>& status) {
        count(node, status && status->cluster_version == status->max_cluster_version &&
                        status->no_quorum.empty() &&
                        std::ranges::all_of(status->peers, &PeerStatus::reachable));
      });
    }
    return false;
  }

  void start(Micros, const FaultTimeline&) override {}

  bool advance(Micros) override {
    if (!started_) {
      if (faults_.begin()) launch();
      return false;
    }
    if (!program_) return faults_.end();
    faults_.advance();
    proxy_.advance();
    check_file_limit();
    run_.exit_code = program_->exit_code();
    run_.record.load_end = cluster_.now() - started_->monotonic;
    if (!run_.exit_code && run_.record.load_end < options_.timeout) return false;
    program_.reset();
    proxy_.close();
    return false;
  }

  bool has_killed_node() const override { return faults_.has_killed_node(); }

  bool inspect() override {
    if (cluster_.mode() == Mode::kCp) return true;
    if (open_reads_) return open_reads_ == 0U;
    open_reads_ = 2 * cluster_.size();
    for (std::uint32_t node = 0; node < cluster_.size(); ++node) {
      cluster_.metrics(node, [this](const Result<net::HttpResponse>& response) {
        --*open_reads_;
        if (response) return count_grpc_service_calls(response->body, run_.refused_calls);
        failure_ = {.message = "cannot read the metrics: " + response.error().context};
      });
      cluster_.conflicts(node, [this](const Result<std::vector<Conflict>>& log) {
        --*open_reads_;
        if (log) {
          run_.record.conflicts.insert(run_.record.conflicts.end(), log->begin(), log->end());
        } else {
          failure_ = {.message = "cannot read a conflict log: " + log.error().context};
        }
      });
    }
    return false;
  }

  Progress progress() const override {
    if (!faults_.failure().empty()) return {.failure = RunFailure{.message = faults_.failure()}};
    return {.failure = failure_};
  }

  // Requires that the driver has finished and the nodes have stopped.
  Result<ProgramRun> take() {
    CAPSTAN_ASSERT(started_ && !program_);
    std::vector<std::string> directories(cluster_.size());
    for (std::uint32_t node = 0; node < cluster_.size(); ++node)
      directories[node] = cluster_.data_dir(node);
    const std::optional<FaultWindow>& fault = faults_.window();
    auto history = read_node_histories(
        directories, started_->wall, started_->wall + run_.record.load_end,
        fault && fault->fault == Fault::kKill ? std::optional(kLeaderNode) : std::nullopt);
    if (!history) return std::unexpected(history.error());
    run_.history = *std::move(history);
    run_.traffic = std::move(proxy_.traffic());
    for (Exchange& one : run_.traffic.exchanges) {
      one.received -= started_->monotonic;
      one.start -= started_->monotonic;
      one.end = std::min(one.end - started_->monotonic, run_.record.load_end);
    }
    if (auto tests = reports_.read()) {
      run_.tests = *std::move(tests);
    } else {
      run_.report_problem = tests.error().context;
    }
    run_.output = bounded_output(output_path_);
    if (fault) {
      FaultWindow& window = run_.record.faults.emplace_back(*fault);
      window.from = std::max<Micros>(window.from - started_->monotonic, 0);
      window.to -= started_->monotonic;
    }
    return std::move(run_);
  }

 private:
  void launch() {
    started_ = net::Loop::clock();
    ProcessGroup::Variables variables = program_variables(proxy_.port());
    reports_.request(variables);
    auto program = ProcessGroup::start(options_.command, variables, output_path_);
    if (program) {
      program_ = *std::move(program);
    } else {
      failure_ = {.message = program.error().context, .is_usage_error = true};
    }
  }

  void on_message(ByteView bytes) {
    if (!program_) return;
    if (cluster_.mode() == Mode::kAp) count_gateway_service_call(bytes, run_.refused_calls);
    const std::uint64_t number = proxy_.traffic().messages;
    if (number == 0) first_message_ = cluster_.now();
    run_.active = cluster_.now() - first_message_;
    faults_.on_message(number);
  }

  // A connection that the proxy cannot serve would look like a fault of the program.
  void check_file_limit() {
    constexpr std::size_t kOwnFiles = 64;
    if (proxy_.open_sockets() + kOwnFiles < file_limit_) return;
    failure_ = {.message = "the open file limit of " + std::to_string(file_limit_) +
                           " is too low for the program's connections. Each needs up to three "
                           "files in this process. Raise the hard limit (ulimit -Hn)"};
  }

  Cluster& cluster_;
  const ProgramOptions& options_;
  const std::string output_path_;
  const std::size_t file_limit_ = node::descriptor_limit();
  JunitFiles reports_;
  RequestRouter router_;
  ClientProxy proxy_;
  TrialFaults faults_;
  std::unique_ptr<ProcessGroup> program_;
  ProgramRun run_;
  std::optional<Now> started_;
  Micros first_message_ = 0;
  PollGate poll_;
  bool is_prepared_ = false;
  std::optional<std::uint32_t> open_reads_;
  std::optional<RunFailure> failure_;
};

ClusterOptions trial_cluster(const ProcessRun& processes, const ProgramOptions& options,
                             const Deployment& deployment, Trial trial) {
  ClusterOptions cluster = processes.cluster_options(deployment.mode());
  std::vector<std::string>& flags = cluster.serve_flags;
  flags.insert(flags.end(), {"--record", "--record-bytes=256MiB",
                             "--consistency=" + to_text(deployment.consistency())});
  if (deployment.decides_locally) flags.emplace_back("--conditions=local");
  if (trial.condition != Condition::kPartition && trial.condition != Condition::kHeal &&
      trial.condition != Condition::kKill) {  // a busy machine must not cause an outage
    const Micros timeout = std::max(kSecond, LinkLatency{options.rtt}.election_timeout());
    flags.push_back("--election-timeout=" + flag_duration(timeout));
  }
  return cluster;
}

// A node that shuts down gracefully answers its open requests and completes its history.
Status stop_recording_nodes(ProcessRun& processes, Cluster& cluster) {
  for (std::uint32_t node = 0; node < cluster.size(); ++node) cluster.process(node).signal(SIGTERM);
  const Micros deadline = cluster.now() + 60 * kSecond;
  for (std::uint32_t node = 0; node < cluster.size(); ++node) {
    Status ok = processes.drive([&] { return cluster.runs(node) && cluster.now() < deadline; });
    if (!ok) return ok;
    if (cluster.runs(node)) return fail(ErrorCode::kBusy, node_name(node) + " did not shut down");
  }
  return {};
}

}  // namespace

std::expected<TrialFigures, RunFailure> run_trial(const ProgramOptions& options,
                                                  const Deployment& deployment, Trial trial) {
  PlanOptions plan = options.plan;
  plan.leader = kLeaderNode;
  plan.load_end = options.timeout;
  ProcessRun processes(plan);
  if (const Status ok = processes.prepare(); !ok) return processes.failure(ok);
  const ClusterOptions settings = trial_cluster(processes, options, deployment, trial);
  Cluster cluster(processes.loop(), settings);
  ProgramLoad load(processes.loop(), cluster, options, deployment, trial, settings.directory);
  if (const Status ok = load.listen(); !ok) {
    if (options.port == 0) return processes.failure(ok);
    return std::unexpected(
        RunFailure{.message = "--program-port: " + ok.error().context, .is_usage_error = true});
  }
  Status ok = cluster.start();
  if (!ok) return processes.failure(ok);
  std::deque<ExperimentDriver> drivers;
  drivers.emplace_back(cluster, load, plan, std::vector<TimedFault>());
  ok = processes.drive([&] { return ExperimentDriver::tick(drivers); });
  if (ok && drivers[0].failure()) return std::unexpected(*drivers[0].failure());
  if (ok) ok = stop_recording_nodes(processes, cluster);
  if (!ok) return processes.failure(ok);
  Result<ProgramRun> run = load.take();
  if (!run) return processes.failure(std::unexpected(run.error()));
  run->record.deployment = deployment;
  restore_test_order(run->tests, options.test_order);
  TrialFigures figures = trial_figures(trial, *std::move(run));
  ok = processes.drive([] { return false; });  // receives a signal that arrived meanwhile
  if (!ok) return processes.failure(ok);
  return figures;
}

}  // namespace capstan::lab
