#include "lab/commands/comparison.h"

#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <utility>

#include "core/util/version.h"
#include "lab/report/replay.h"
#include "lab/run/arena.h"
#include "lab/run/cluster.h"
#include "lab/run/etcd_cluster.h"
#include "lab/run/half.h"
#include "lab/run/process_run.h"
#include "lab/run/virtual_cluster.h"
#include "net/io/uv_loop.h"

namespace capstan::lab {
namespace {

constexpr Micros kStartPatience = 20 * kSecond;
constexpr Micros kProbeBeforeHeal = 150 * kMillisecond;

// What both clusters are put through, whatever runs them and keeps the time.
class Comparison {
 public:
  Comparison(const ComparisonOptions& options, Nodes& cp, Nodes& ap)
      : options_(options), plan_(plan_load(options.plan)), started_(cp.now()) {
    record_.plan = options.plan;
    record_.version = std::string(node::kVersion);
    for (Nodes* nodes : {&cp, &ap}) {
      ModeRun& run = nodes == &cp ? record_.cp : record_.ap;
      arenas_[nodes == &cp ? 0 : 1] = std::make_unique<Arena>(
          *nodes, run, options.plan, [this](Event event) { say(std::move(event)); });
      run.mode = nodes->mode();
      run.round_trip = options.plan.links.longest();
      if (options.plan.fault == Fault::kNone) run.cut_at = run.heal_at = options.plan.load_end;
    }
  }

  // Called every millisecond; false once it is over.
  bool tick();
  bool has_begun() const { return origin_ >= 0; }
  ComparisonResult take();

 private:
  void begin_when_ready(Micros clock);
  void drive(Micros now);
  void say(Event event) {
    if (options_.on_event) options_.on_event(event);
    record_.events.push_back(std::move(event));
  }

  const ComparisonOptions& options_;
  std::vector<PlannedOperation> plan_;
  std::size_t next_ = 0;
  RunRecord record_;
  std::string failure_;
  std::array<std::unique_ptr<Arena>, 2> arenas_;
  Micros started_, origin_ = -1;
  bool cut_ = false, probed_ = false, healed_ = false, load_ended_ = false;
  bool finished_ = false;
};

bool Comparison::tick() {
  const Micros clock = arenas_[0]->nodes().now();
  if (finished_ || !failure_.empty()) return false;
  has_begun() ? drive(clock - origin_) : begin_when_ready(clock);
  return !finished_ && failure_.empty();
}

void Comparison::begin_when_ready(Micros clock) {
  for (const auto& arena : arenas_) {
    if (std::string trouble = arena->nodes().trouble(); !trouble.empty()) {
      failure_ = std::string(arena->nodes().label()) + " node " + trouble;
      return;
    }
    arena->ask_ready();
  }
  if (std::ranges::all_of(arenas_, [](const auto& arena) { return arena->is_ready(); })) {
    origin_ = clock;
    for (const auto& arena : arenas_) arena->begin_load(origin_);
    const PlanOptions& plan = options_.plan;
    say({0, "load:",
         std::to_string(plan.writes_per_second) + " writes/s and " +
             std::to_string(2 * plan.writes_per_second) + " reads/s per node, " +
             std::to_string(plan.keys) + " keys"});
  } else if (clock - started_ > kStartPatience) {
    failure_ =
        "the nodes were not all ready within " + std::to_string(kStartPatience / kSecond) + " s";
  }
}

void Comparison::drive(Micros now) {
  const PlanOptions& plan = options_.plan;
  for (; next_ < plan_.size() && plan_[next_].at <= now; ++next_) {
    for (const auto& arena : arenas_) arena->begin(plan_[next_]);
  }
  const bool has_fault = plan.fault != Fault::kNone;
  if (has_fault && !cut_ && now >= plan.cut_at) {
    cut_ = true;
    say({now, plan.fault == Fault::kCut ? "CUT" : "FAULT", fault_text(plan.fault, plan.sides)});
    for (const auto& arena : arenas_) arena->cut(now, 2 * (plan.heal_at - plan.cut_at) + kSecond);
  }
  if (has_fault && !probed_ && now >= plan.heal_at - kProbeBeforeHeal) {
    probed_ = true;
    for (const auto& arena : arenas_) arena->probe_two_values(now);
  }
  if (has_fault && !healed_ && now >= plan.heal_at) {
    healed_ = true;
    say({now, "HEAL", ""});
    for (const auto& arena : arenas_) arena->heal(now);
  }
  if (!load_ended_ && next_ == plan_.size() && (healed_ || !has_fault)) {
    load_ended_ = true;
    for (const auto& arena : arenas_) arena->end_load(now);
  }
  for (const auto& arena : arenas_) arena->watch(now);
  finished_ = std::ranges::all_of(arenas_, &Arena::finished);
}

ComparisonResult Comparison::take() {
  if (!failure_.empty()) return std::unexpected(RunFailure{.message = failure_});
  for (const auto& arena : arenas_) arena->close_books();
  // One window for both: from the moment the last node of either confirmed the cut.
  record_.cp.cut_at = record_.ap.cut_at = std::max(record_.cp.cut_at, record_.ap.cut_at);
  return std::move(record_);
}

// Looks at the dashboard all the time, at the last node, which no fault concerns.
class Viewer {
 public:
  Viewer(net::Loop& loop, const Cluster& cluster) : http_(net::HttpClient::create(loop)) {
    net::HttpCall call;
    call.host = "127.0.0.1";
    call.port = cluster.port(cluster.size() - 1);
    call.path = "/api/v1/events";
    call.timeout = 0;
    call.on_body = [this](std::string_view piece) { seen_.take(piece); };
    http_->call(std::move(call), [](const Result<net::HttpResponse>&) {});
  }
  std::vector<std::string> pictures() { return seen_.pictures(); }

 private:
  PictureLog seen_;
  std::unique_ptr<net::HttpClient> http_;
};

ComparisonResult run_on_processes(const ComparisonOptions& options) {
  const PlanOptions& plan = options.plan;
  ProcessRun run(plan);
  if (const Status ok = run.prepare(); !ok) return run.failure(ok);
  Cluster cp(run.loop(), run.cluster_options(Mode::kCp));
  Cluster ap(run.loop(), run.cluster_options(Mode::kAp));
  EtcdCluster etcd(run.loop(), plan.nodes, run.cluster_options(Mode::kAp).directory);
  Half bank(cp, Mode::kCp), likes(cp, Mode::kAp);
  std::array<Nodes*, 2> compared{&cp, &ap};
  Status started;
  if (plan.mixed) {
    compared = {&bank, &likes};
    started = cp.start();
  } else if (plan.against_etcd) {
    compared = {&cp, &etcd};
    started = etcd.start();
    if (started) started = cp.start();
  } else {
    started = Cluster::start_beside(cp, ap);
  }
  if (!started) return run.failure(started);
  if (options.on_start && plan.net != Network::kNetns)
    options.on_start("http://127.0.0.1:" + std::to_string(cp.port(0)) + '/');

  Comparison comparison(options, *compared[0], *compared[1]);
  std::optional<Viewer> viewer;
  const Status ended = run.drive([&] {
    if (!comparison.tick()) return false;
    if (options.pictures && !viewer && comparison.has_begun()) viewer.emplace(run.loop(), cp);
    return true;
  });
  if (!ended) return run.failure(ended);
  ComparisonResult result = comparison.take();
  if (result && viewer) result->pictures = viewer->pictures();
  return result;
}

ComparisonResult run_in_virtual_time(const ComparisonOptions& options) {
  VirtualTime time;
  VirtualCluster cp(time, virtual_options(Mode::kCp, options.plan));
  VirtualCluster ap(time, virtual_options(Mode::kAp, options.plan));
  Comparison comparison(options, cp, ap);
  while (comparison.tick()) time.run_until(time.now() + kMillisecond);
  return comparison.take();
}

}  // namespace

ComparisonResult run_comparison(const ComparisonOptions& options) {
  return options.plan.net == Network::kVirtual ? run_in_virtual_time(options)
                                               : run_on_processes(options);
}

}  // namespace capstan::lab
