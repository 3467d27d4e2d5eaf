#include "lab/run/workload_run.h"

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "lab/run/etcd_cluster.h"
#include "lab/run/half.h"
#include "lab/run/process_run.h"
#include "lab/run/replica_observer.h"
#include "lab/run/script_application.h"
#include "lab/run/virtual_cluster.h"
#include "lab/run/workload_mix.h"
#include "lab/run/workload_synthetic.h"

namespace capstan::lab {
namespace {

std::int64_t operation_count(const Workload& workload, const PlanOptions& plan) {
  return plan.load_end * *workload.rate / kSecond * plan.nodes;
}

// Each operation starts at a random time within its own slot, and the nodes take turns.
// Its user is one of the half at that node that has rested longest, and is therefore seldom busy.
std::vector<PlannedOperation> plan_arrivals(const Workload& workload, const PlanOptions& plan) {
  const std::int64_t per_second = std::int64_t{*workload.rate} * plan.nodes;
  Rng rng(~plan.seed);
  std::vector<PlannedOperation> arrivals(static_cast<std::size_t>(operation_count(workload, plan)));
  Rng user_rng(plan.seed + 2);
  std::vector<std::deque<std::uint32_t>> users(plan.nodes);
  for (std::uint32_t user = 0, count = workload.users_on(plan); user < count; ++user) {
    std::deque<std::uint32_t>& home = users[user % plan.nodes];
    home.push_back(user);
    std::swap(home.back(), home[user_rng.below(home.size())]);
  }
  for (std::int64_t slot = 0; PlannedOperation & op : arrivals) {
    op.at = (slot * kSecond + rng.between(0, kSecond - 1)) / per_second;
    op.node = static_cast<std::uint32_t>(slot++ % plan.nodes);
    std::deque<std::uint32_t>& home = users[op.node];
    std::swap(home.front(), home[user_rng.below((home.size() + 1) / 2)]);
    op.user = home.front();
    home.pop_front();
    home.push_back(op.user);
  }
  return arrivals;
}

// The application, the client and the observer of one cluster.
class ApplicationLoad final : public ExperimentLoad {
 public:
  ApplicationLoad(Nodes& nodes, const Workload& workload, const PlanOptions& plan,
                  const std::vector<PlannedOperation>& arrivals, WorkloadRun& run,
                  ReplicaObserver::Narration narration, bool reads_final_state)
      : nodes_(nodes),
        workload_(workload),
        plan_(plan),
        arrivals_(arrivals),
        run_(run),
        narration_(std::move(narration)),
        client_(nodes, workload.client, plan, run),
        application_(workload.synthetic
                         ? synthetic_application(plan, client_, run)
                         : (workload.script.empty() ? mix_application : script_application)(
                               workload, plan, client_, run)),
        reads_final_state_(reads_final_state) {}

  bool prepare() override {
    if (!std::exchange(is_set_up_, true)) application_->set_up();
    client_.advance();
    return client_.idle();
  }

  void start(Micros origin, const FaultTimeline& faults) override {
    client_.start(origin, std::bind_front(&FaultTimeline::separates, &faults));
    if (!observes_replicas()) return;
    observer_ = std::make_unique<ReplicaObserver>(nodes_, plan_, faults, origin,
                                                  client_.recorder().history(), run_, narration_);
    CAPSTAN_ASSERT(!client_.on_finish);
    client_.on_finish = std::bind_front(&ReplicaObserver::on_finish, observer_.get());
  }

  bool advance(Micros now) override {
    if (observer_) observer_->follow_fault(now);
    while (sent_ < arrivals_.size() && arrivals_[sent_].at <= now && !client_.progress().failure) {
      run_.send_delays.push_back(client_.now() - arrivals_[sent_].at);
      application_->begin(arrivals_[sent_++]);
    }
    client_.advance();
    if (!observer_) return now >= plan_.load_end && client_.idle();
    return observer_->advance(now, sent_ == arrivals_.size(), client_.idle());
  }

  bool observes_replicas() const override { return workload_.synthetic; }

  bool inspect() override {
    if (!std::exchange(is_inspected_, true)) {
      run_.history = client_.recorder().take();
      application_->inspect();
      if (!workload_.script.empty() && nodes_.mode() == Mode::kAp) read_conflict_logs();
    }
    client_.advance();
    if (client_.idle() && std::exchange(reads_final_state_, false)) start_final_reads();
    return client_.idle() && unread_logs_ == 0;
  }

  Progress progress() const override { return client_.progress(); }

  // Completes the record after the last tick. The observer reads the history until then.
  void close() {
    if (observer_) run_.history = client_.recorder().take();
  }

 private:
  void start_final_reads() {
    constexpr int kReadsInFlight = 64;
    if (std::ranges::any_of(run_.history,
                            [](const Operation& op) { return op.kind > OpKind::kDelete; }))
      return;
    run_.final_reads.resize(plan_.nodes);
    for (const Operation& op : run_.history) {
      for (std::uint32_t node = 0; node < plan_.nodes; ++node) unread_keys_.emplace(op.key, node);
    }
    for (int i = 0; i < kReadsInFlight; ++i) read_next_key();
  }

  void read_next_key() {
    if (unread_keys_.empty()) return;
    const auto next = unread_keys_.extract(unread_keys_.begin()).value();
    TxnRequest read;
    read.success.emplace_back().op = RangeRequest{.range = {std::string(next.first), ""}};
    client_.maintain(next.second, std::move(read), [this, next](const TxnResult& result) {
      for (const KeyValue& kv : std::get<RangeResult>(result.responses.at(0).result).kvs)
        run_.final_reads[next.second].dump[std::string(next.first)] = {
            client_.recorder().abbreviate(kv.value)};
      read_next_key();
    });
  }

  void read_conflict_logs() {
    unread_logs_ = plan_.nodes;
    for (std::uint32_t node = 0; node < plan_.nodes; ++node) {
      nodes_.conflicts(node, [this](const Result<std::vector<Conflict>>& log) {
        --unread_logs_;
        if (!log)
          return client_.abort({.message = "cannot read a conflict log: " + log.error().context});
        run_.conflicts.insert(run_.conflicts.end(), log->begin(), log->end());
      });
    }
  }

  Nodes& nodes_;
  const Workload& workload_;
  const PlanOptions& plan_;
  const std::vector<PlannedOperation>& arrivals_;
  WorkloadRun& run_;
  const ReplicaObserver::Narration narration_;
  AppClient client_;
  std::unique_ptr<Application> application_;
  std::unique_ptr<ReplicaObserver> observer_;
  std::size_t sent_ = 0;
  std::uint32_t unread_logs_ = 0;
  std::set<std::pair<std::string_view, std::uint32_t>> unread_keys_;  // of the history, with a node
  bool reads_final_state_;
  bool is_set_up_ = false, is_inspected_ = false;
};

// Provides the clusters that the plan names, and drives the load on them.
class WorkloadRunner {
 public:
  WorkloadRunner(const Workload& workload, const PlanOptions& plan,
                 const std::vector<Deployment>& deployments, const RunOptions& options)
      : workload_(workload), plan_(plan), options_(options) {
    for (const Deployment& deployment : deployments)
      runs_.push_back({.deployment = deployment, .load_end = plan.load_end});
  }

  std::expected<std::vector<WorkloadRun>, RunFailure> run() {
    if (plan_.net == Network::kVirtual) {
      run_in_virtual_time();
    } else {
      ProcessRun processes(plan_);
      Status ok = processes.prepare();
      if (ok) ok = plan_.net == Network::kDeployed ? run_deployed(processes) : run_local(processes);
      if (!ok && failure_) ok.error().context.insert(0, failure_->message + '\n');
      if (!ok) return processes.failure(ok);
    }
    if (failure_) return std::unexpected(*failure_);
    return std::move(runs_);
  }

 private:
  void run_in_virtual_time() {
    VirtualTime time;
    std::deque<VirtualCluster> owned;
    std::vector<Nodes*> clusters(runs_.size());
    for (std::size_t i = 0; i < runs_.size(); ++i)
      clusters[i] = &owned.emplace_back(time, virtual_options(runs_[i].mode(), plan_));
    std::ignore = drive(clusters, [&](const auto& tick) {
      while (tick()) time.run_until(time.now() + kMillisecond);
      return Status();
    });
  }

  Status run_deployed(ProcessRun& processes) {
    CAPSTAN_ASSERT(runs_.size() == 1);
    return with_temporary_keyspace(
        processes, options_.deployed, runs_[0].mode(),
        [this](Nodes& nodes, const TickLoop& loop) { return drive({&nodes}, loop); });
  }

  Status run_local(ProcessRun& processes) {
    const ClusterOptions second = processes.cluster_options(Mode::kAp);
    Cluster first(processes.loop(), processes.cluster_options(runs_[0].mode()));
    Cluster ap(processes.loop(), second);
    EtcdCluster etcd(processes.loop(), {.nodes = plan_.nodes, .directory = second.directory});
    Half cp_keys(first, Mode::kCp), ap_keys(first, Mode::kAp);
    std::vector<Nodes*> clusters{&first};
    Status started;
    if (runs_.size() == 1) {
      started = first.start();
    } else if (plan_.mixed) {
      clusters = {&cp_keys, &ap_keys};
      started = first.start();
    } else if (plan_.against_etcd) {
      clusters.push_back(&etcd);
      started = etcd.start();
      if (started) started = first.start();
    } else {
      clusters.push_back(&ap);
      started = Cluster::start_beside(first, ap);
    }
    if (!started) return started;
    if (options_.on_start && plan_.net != Network::kNetns)
      options_.on_start("http://127.0.0.1:" + std::to_string(first.port(0)) + '/');
    return drive(clusters, std::bind_front(&ProcessRun::drive, &processes));
  }

  Status drive(const std::vector<Nodes*>& clusters, const TickLoop& loop) {
    const std::vector<PlannedOperation> arrivals =
        workload_.synthetic ? plan_load(plan_) : plan_arrivals(workload_, plan_);
    const auto say = [this](const Event& event) {
      if (options_.on_event) options_.on_event(event);
    };
    std::deque<ApplicationLoad> loads;
    std::deque<ExperimentDriver> drivers;
    for (std::size_t i = 0; i < runs_.size(); ++i) {
      loads.emplace_back(*clusters[i], workload_, plan_, arrivals, runs_[i],
                         ReplicaObserver::Narration{.say = say, .shared_events = i == 0},
                         options_.reads_final_state);
      drivers.emplace_back(*clusters[i], loads[i], plan_, workload_.faults);
    }
    Status ended = loop([&] {
      if (options_.on_tick && drivers[0].has_started()) options_.on_tick(clusters);
      return ExperimentDriver::tick(drivers);
    });
    for (std::size_t i = 0; i < runs_.size(); ++i) {
      loads[i].close();
      runs_[i].faults = drivers[i].faults();
      runs_[i].has_uncontrolled_fault =
          plan_.mixed ? std::ranges::any_of(drivers, &ExperimentDriver::has_uncontrolled_fault)
                      : drivers[i].has_uncontrolled_fault();
      std::ranges::copy(drivers[i].problems(), std::back_inserter(runs_[i].problems));
      if (failure_) continue;
      failure_ = drivers[i].failure();
      if (failure_ && runs_.size() > 1)
        failure_->message.insert(0, std::string(clusters[i]->label()) + ": ");
    }
    return ended;
  }

  const Workload& workload_;
  const PlanOptions& plan_;
  const RunOptions& options_;
  std::vector<WorkloadRun> runs_;
  std::optional<RunFailure> failure_;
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
  if (workload.users_on(plan) < plan.nodes)
    return fail(ErrorCode::kInvalid, "the workload has " + std::to_string(workload.users_on(plan)) +
                                         " users; expected at least one for each of the " +
                                         std::to_string(plan.nodes) + " nodes.");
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

std::expected<std::vector<WorkloadRun>, RunFailure> run_workload(
    const Workload& workload, const PlanOptions& plan, const std::vector<Deployment>& deployments,
    const RunOptions& options) {
  CAPSTAN_ASSERT(deployments.size() == 1 ||
                 (deployments.size() == 2 && deployments[0].mode() == Mode::kCp));
  return WorkloadRunner(workload, plan, deployments, options).run();
}

}  // namespace capstan::lab
