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

// The built-in workload on two clusters at the same time.
class Comparison {
 public:
  Comparison(const ComparisonOptions& options, Nodes& cp, Nodes& ap)
      : options_(options),
        load_(plan_load(options.plan)),
        record_{.plan = options.plan, .version = std::string(node::kVersion)},
        cp_(*this, cp, record_.cp),
        ap_(*this, ap, record_.ap) {}

  // Called every millisecond; false once it is over.
  bool tick() { return ExperimentDriver::tick({&cp_.driver, &ap_.driver}); }
  bool has_begun() const { return cp_.driver.has_started(); }

  ComparisonResult take() {
    for (const System* one : {&cp_, &ap_}) {
      if (const auto& failure = one->driver.failure()) {
        return std::unexpected(
            RunFailure{.message = record_.name_of(one->run) + ": " + failure->message});
      }
    }
    for (System* one : {&cp_, &ap_}) {
      one->arena.close_books();
      std::ranges::copy(one->driver.problems(), std::back_inserter(one->run.problems));
    }
    // One window for both: from the moment the last node of either confirmed the cut.
    record_.cp.cut_at = record_.ap.cut_at = std::max(record_.cp.cut_at, record_.ap.cut_at);
    return std::move(record_);
  }

 private:
  struct System {
    System(Comparison& of, Nodes& nodes, ModeRun& into)
        : run(into),
          arena(nodes, into, of.options_.plan, of.load_, std::bind_front(&Comparison::say, &of),
                &into == &of.record_.cp),
          driver(nodes, arena, of.options_.plan, planned_faults(of.options_.plan)) {}
    ModeRun& run;
    Arena arena;
    ExperimentDriver driver;
  };

  void say(Event event) {
    if (options_.on_event) options_.on_event(event);
    record_.events.push_back(std::move(event));
  }

  const ComparisonOptions& options_;
  std::vector<PlannedOperation> load_;
  RunRecord record_;
  System cp_, ap_;
};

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
