#include "lab/run/workload_run.h"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "datatypes/expiry.h"
#include "lab/run/process_run.h"
#include "lab/run/script_application.h"
#include "lab/run/virtual_cluster.h"
#include "lab/run/workload_mix.h"

namespace capstan::lab {
namespace {

std::int64_t operation_count(const Workload& workload, const PlanOptions& plan) {
  return plan.load_end * *workload.rate / kSecond * plan.nodes;
}

class ApplicationLoad final : public ExperimentLoad {
 public:
  ApplicationLoad(Nodes& nodes, const Workload& workload, const PlanOptions& plan, WorkloadRun& run)
      : nodes_(nodes),
        workload_(workload),
        plan_(plan),
        run_(run),
        client_(nodes, workload, plan, run),
        application_((workload.script.empty() ? mix_application : script_application)(
            workload, plan, client_, run)),
        arrivals_(~plan.seed) {}

  bool prepare() override {
    if (!std::exchange(is_set_up_, true)) application_->set_up();
    client_.advance();
    return client_.idle();
  }

  void start(Micros origin, const FaultTimeline& faults) override {
    client_.start(origin, faults);
    plan_arrival();
  }

  bool advance(Micros now) override {
    while (sent_ < operation_count(workload_, plan_) && next_arrival_ <= now &&
           !client_.progress().failure) {
      run_.send_delays.push_back(client_.now() - next_arrival_);
      application_->begin(static_cast<std::uint32_t>(sent_++ % plan_.nodes));
      plan_arrival();
    }
    client_.advance();
    return now >= plan_.load_end && client_.idle();
  }

  bool inspect() override {
    if (!std::exchange(is_inspected_, true)) {
      run_.history = client_.recorder().take();
      application_->inspect();
      if (!workload_.script.empty() && nodes_.mode() == Mode::kAp) read_conflict_logs();
    }
    client_.advance();
    return client_.idle() && unread_logs_ == 0;
  }

  Progress progress() const override { return client_.progress(); }

 private:
  // Each operation starts at a random time within its own slot, and the nodes take turns.
  void plan_arrival() {
    const std::int64_t per_second = std::int64_t{*workload_.rate} * plan_.nodes;
    next_arrival_ = (sent_ * kSecond + arrivals_.between(0, kSecond - 1)) / per_second;
  }

  void read_conflict_logs() {
    unread_logs_ = plan_.nodes;
    for (std::uint32_t node = 0; node < plan_.nodes; ++node) {
      nodes_.conflicts(node, [this](const Result<std::vector<Conflict>>& log) {
        --unread_logs_;
        if (!log)
          return client_.abort({.message = "cannot read a conflict log: " + log.error().context});
        for (const Conflict& lost : *log) {
          const bool has_effect =
              lost.loser_value != lost.winner_value || lost.loser_deletes != lost.winner_deletes;
          if (has_effect && !is_expiry(lost.key)) run_.conflicts[lost.loser_id] = lost.key;
        }
      });
    }
  }

  Nodes& nodes_;
  const Workload& workload_;
  const PlanOptions& plan_;
  WorkloadRun& run_;
  AppClient client_;
  std::unique_ptr<Application> application_;
  Rng arrivals_;
  Micros next_arrival_ = 0;
  std::int64_t sent_ = 0;
  std::uint32_t unread_logs_ = 0;
  bool is_set_up_ = false, is_inspected_ = false;
};

}  // namespace

Status check_workload_size(const Workload& workload, const PlanOptions& plan) {
  constexpr std::int64_t kCountMax = 1'000'000;
  constexpr std::int64_t kMebibytesMax = 256;
  const auto too_large = [](std::int64_t found, const std::string& what, std::int64_t most,
                            const std::string& remedy) {
    return fail(ErrorCode::kTooLarge, "the workload has " + std::to_string(found) + ' ' + what +
                                          "; compare records at most " + std::to_string(most) +
                                          ". Lower " + remedy + '.');
  };
  const std::int64_t operations = operation_count(workload, plan);
  if (operations == 0)
    return fail(ErrorCode::kInvalid,
                "the workload has no operations; raise the rate or the duration.");
  if (operations > kCountMax)
    return too_large(operations, "operations", kCountMax, "the rate or the duration");
  if (workload.data.empty()) return {};
  std::int64_t keys = 0, bytes = 0;
  for (const Dataset& data : workload.data) {
    const auto count = static_cast<std::int64_t>(data.keys);
    keys += count;
    if (keys > kCountMax) return too_large(keys, "keys", kCountMax, "the key count");
    if (data.type == ValueType::kRegister)
      bytes += count * (data.value_bytes.low + data.value_bytes.high) / 2;
  }
  WorkloadGenerator generator(workload, plan.seed);
  std::map<std::string, std::size_t> sets;  // with LWW, each addition rewrites the whole set
  for (std::int64_t i = 0; i < operations; ++i) {
    const WorkloadOperation op = generator.next();
    bytes += static_cast<std::int64_t>(
        op.action == WorkloadAction::kAdd ? sets[op.key] += op.value_bytes : op.value_bytes);
  }
  if (bytes >> 20 <= kMebibytesMax) return {};
  return too_large(bytes >> 20, "MiB of writes", kMebibytesMax,
                   "the value size, the key count, the rate or the duration");
}

std::expected<WorkloadRun, RunFailure> run_workload(const Workload& workload,
                                                    const PlanOptions& plan, Deployment deployment,
                                                    const DeployedOptions& deployed) {
  WorkloadRun record{.deployment = deployment};
  std::optional<RunFailure> failure;
  const ClusterUser experiment = [&](Nodes& nodes, const TickLoop& loop) {
    ApplicationLoad load(nodes, workload, plan, record);
    ExperimentDriver driver(nodes, load, plan, workload.faults);
    const Status ended = loop([&] { return ExperimentDriver::tick({&driver}); });
    failure = driver.failure();
    record.faults = driver.faults();
    record.problems = driver.problems();
    return ended;
  };
  if (plan.net == Network::kVirtual) {
    VirtualTime time;
    VirtualCluster cluster(time, virtual_options(deployment.mode(), plan));
    std::ignore = experiment(cluster, [&](const auto& tick) {
      while (tick()) time.run_until(time.now() + kMillisecond);
      return Status();
    });
  } else {
    ProcessRun run(plan);
    Status ok = run.prepare();
    if (ok && plan.net == Network::kDeployed) {
      ok = with_temporary_keyspace(run, deployed, deployment.mode(), experiment);
    } else if (ok) {
      Cluster cluster(run.loop(), run.cluster_options(deployment.mode()));
      ok = cluster.start();
      if (ok) ok = experiment(cluster, std::bind_front(&ProcessRun::drive, &run));
    }
    if (!ok && failure) ok.error().context.insert(0, failure->message + '\n');
    if (!ok) return run.failure(ok);
  }
  if (failure) return std::unexpected(*failure);
  return record;
}

}  // namespace capstan::lab
