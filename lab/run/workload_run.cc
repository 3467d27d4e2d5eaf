#include "lab/run/workload_run.h"

#include <algorithm>
#include <utility>

#include "lab/run/fault_timeline.h"
#include "lab/run/process_run.h"
#include "lab/run/virtual_cluster.h"

namespace capstan::lab {
namespace {

constexpr Micros kPhaseTimeout = 30 * kSecond;  // without progress
constexpr Micros kPhasePollInterval = 10 * kMillisecond;
constexpr std::size_t kFinalReadsInFlight = 128;

std::int64_t operation_count(const Workload& workload, const PlanOptions& plan) {
  return plan.load_end * *workload.rate / kSecond * plan.nodes;
}

class WorkloadDriver {
 public:
  WorkloadDriver(const Workload& workload, const PlanOptions& plan, Deployment deployment,
                 Nodes& nodes)
      : workload_(workload),
        plan_(plan),
        nodes_(nodes),
        ask_(nodes.asker()),
        client_(workload, deployment, ask_, [this] { return nodes_.now() - origin_; }),
        generator_(workload, plan.seed),
        arrivals_(~plan.seed),
        timeline_(nodes, workload.faults),
        preload_(client_.plan_preload(generator_, plan.nodes)),
        run_{.deployment = deployment} {
    enter(Phase::kStart);
    plan_arrival();
  }

  // Call every millisecond. Returns false when the run is over.
  bool tick();
  std::expected<WorkloadRun, RunFailure> take() {
    if (!failure_.empty()) return std::unexpected(RunFailure{.message = failure_});
    return std::move(run_);
  }

 private:
  enum class Phase : std::uint8_t {
    kStart,
    kPreload,
    kReplicate,
    kElect,
    kSettle,
    kLoad,
    kConverge,
    kInspect,
    kDone
  };

  void enter(Phase phase) {
    phase_ = phase;
    deadline_ = nodes_.now() + kPhaseTimeout + (phase == Phase::kLoad ? plan_.load_end : 0);
    if (phase == Phase::kLoad) origin_ = nodes_.now();
    // A new leader probes its followers and commits an entry first. That is not healthy latency.
    if (phase == Phase::kSettle) next_poll_ = nodes_.now() + 2 * plan_.links.longest();
  }
  // The callback of a poll, which enters `next` if the poll succeeded.
  std::function<void(bool)> then(Phase next) {
    ++pending_;
    return [this, next](bool reached) {
      --pending_;
      if (reached) enter(next);
    };
  }
  void poll();
  void preload_batch();
  void ask_converged(const std::function<void(bool)>& done);
  void plan_arrival();
  void drive();
  void inspect_batch();

  const Workload& workload_;
  const PlanOptions& plan_;
  Nodes& nodes_;
  Ask ask_;
  WorkloadClient client_;
  WorkloadGenerator generator_;
  Rng arrivals_;
  FaultTimeline timeline_;
  std::vector<PreloadBatch> preload_;
  WorkloadRun run_;
  std::map<std::string, std::uint32_t> unread_;  // written keys and their datasets
  Phase phase_ = Phase::kStart;
  Micros origin_ = 0, deadline_ = 0, next_poll_ = 0, next_arrival_ = 0;
  std::int64_t sent_ = 0;
  std::size_t pending_ = 0;
  std::string failure_, last_refusal_;
};

bool WorkloadDriver::tick() {
  constexpr const char* kAwaited[] = {
      "the nodes to start",       "the initial data to load", "the initial data to replicate",
      "the leader transfer",      "the new leader",           "the last operations",
      "the replicas to converge", "the final reads"};
  if (phase_ == Phase::kDone || !failure_.empty()) return false;
  if (nodes_.now() > deadline_) {
    failure_ = std::string("timed out waiting for ") + kAwaited[static_cast<std::size_t>(phase_)] +
               last_refusal_;
    return false;
  }
  if (phase_ == Phase::kLoad) drive();
  if (pending_ == 0 && nodes_.now() >= next_poll_) {
    next_poll_ = nodes_.now() + kPhasePollInterval;
    failure_ = timeline_.failure();
    if (failure_.empty() && !timeline_.node_is_killed()) failure_ = nodes_.trouble();
    poll();
  }
  return true;
}

void WorkloadDriver::poll() {
  switch (phase_) {
    case Phase::kStart:
      return nodes_.count_ready([this, done = then(Phase::kPreload)](std::uint32_t ready) {
        done(ready == nodes_.size());
      });
    case Phase::kPreload:
      return preload_batch();
    case Phase::kReplicate:
      return ask_converged(then(nodes_.mode() == Mode::kCp ? Phase::kElect : Phase::kLoad));
    case Phase::kElect:
      return nodes_.let_lead(plan_.leader.value_or(0), then(Phase::kSettle));
    case Phase::kSettle:
      return enter(Phase::kLoad);
    case Phase::kConverge:
      return ask_converged(then(Phase::kInspect));
    case Phase::kInspect:
      return inspect_batch();
    case Phase::kLoad:
    case Phase::kDone:
      return;
  }
}

void WorkloadDriver::preload_batch() {
  if (preload_.empty()) return enter(Phase::kReplicate);
  ask_(preload_.back().node, preload_.back().request, kPhaseTimeout,
       [this, done = then(Phase::kPreload)](const ClientReply& reply) {
         const bool loaded = completion_of(reply) == Completion::kAcknowledged;
         last_refusal_ = loaded ? "" : " (" + std::string(capstan::to_text(reply.reason)) + ')';
         if (loaded) {
           preload_.pop_back();
         } else if (reply.outcome != Outcome::kFailed) {  // a retry could add an amount twice
           failure_ = "the initial data was not acknowledged" + last_refusal_;
         }
         done(loaded);
       });
}

// CP needs no wait, because its reads are linearizable.
void WorkloadDriver::ask_converged(const std::function<void(bool)>& done) {
  if (nodes_.mode() == Mode::kCp) return done(true);
  const auto answer = gather_answers<std::string>(nodes_.size(), [done](const auto& states) {
    done(!states[0].empty() && std::ranges::count(states, states[0]) == std::ssize(states));
  });
  for (std::uint32_t node = 0; node < nodes_.size(); ++node) {
    nodes_.status(node, [answer, node](const Result<StatusResult>& status) {
      answer(node, status ? status->vector_text + ' ' + status->digest_text : "");
    });
  }
}

// Each operation starts at a random time within its own slot, and the nodes take turns.
void WorkloadDriver::plan_arrival() {
  const std::int64_t per_second = std::int64_t{*workload_.rate} * plan_.nodes;
  next_arrival_ = (sent_ * kSecond + arrivals_.between(0, kSecond - 1)) / per_second;
}

void WorkloadDriver::drive() {
  const Micros now = nodes_.now() - origin_;
  timeline_.advance(now);
  while (sent_ < operation_count(workload_, plan_) && next_arrival_ <= now) {
    WorkloadOperation op = generator_.next();
    if (!is_read(op.action)) unread_.emplace(op.key, op.dataset);
    run_.send_delays.push_back(nodes_.now() - origin_ - next_arrival_);
    client_.begin(static_cast<std::uint32_t>(sent_++ % plan_.nodes), std::move(op));
    plan_arrival();
  }
  if (now < plan_.load_end || client_.open() > 0 || !timeline_.finished()) return;
  run_.operations = client_.take_operations();
  run_.history = client_.take_history();
  run_.faults = timeline_.windows();
  enter(Phase::kConverge);
}

void WorkloadDriver::inspect_batch() {
  if (unread_.empty()) return enter(Phase::kDone);
  for (auto at = unread_.begin(); at != unread_.end() && pending_ < kFinalReadsInFlight; ++at) {
    client_.inspect(0, at->second, at->first,
                    [this, at, done = then(Phase::kInspect)](std::optional<KeyContent> content) {
                      done(content.has_value());
                      if (!content) return;
                      run_.final_state[at->first] = *std::move(content);
                      unread_.erase(at);
                    });
  }
}

}  // namespace

std::vector<Deployment> deployments_of(const Workload& workload) {
  const bool registers = std::ranges::all_of(
      workload.data, [](const Dataset& data) { return data.type == ValueType::kRegister; });
  if (registers) return {Deployment::kCp, Deployment::kApLww};
  return {Deployment::kCp, Deployment::kApLww, Deployment::kApCrdt};
}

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
                                                    const PlanOptions& plan,
                                                    Deployment deployment) {
  const Mode mode = deployment == Deployment::kCp ? Mode::kCp : Mode::kAp;
  if (plan.net == Network::kVirtual) {
    VirtualTime time;
    VirtualCluster cluster(time, virtual_options(mode, plan));
    WorkloadDriver driver(workload, plan, deployment, cluster);
    while (driver.tick()) time.run_until(time.now() + kMillisecond);
    return driver.take();
  }
  ProcessRun run(plan);
  if (const Status ok = run.prepare(); !ok) return run.failure(ok);
  Cluster cluster(run.loop(), run.cluster_options(mode));
  if (const Status ok = cluster.start(); !ok) return run.failure(ok);
  WorkloadDriver driver(workload, plan, deployment, cluster);
  if (const Status ok = run.drive([&] { return driver.tick(); }); !ok) return run.failure(ok);
  return driver.take();
}

}  // namespace capstan::lab
