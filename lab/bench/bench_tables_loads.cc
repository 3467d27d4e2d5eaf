#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>

#include "lab/bench/bench_figures.h"
#include "lab/bench/bench_tables.h"
#include "lab/report/formatted.h"

namespace capstan::lab {
namespace {

constexpr Micros kBackgroundWorkPatience = 3 * kSecond;

class LoadComparison {
 public:
  LoadComparison(const BenchSettings& settings, const BenchProgress& progress)
      : settings_(settings),
        progress_(progress),
        runs_(settings.loads.size(), std::vector<BenchRounds>(settings.systems.size())) {}

  Status measure(BenchTurn& turn);
  BenchOutput report(const BenchHost& host) const;

 private:
  ReportTable rates() const;
  ReportTable ratios() const;
  nlohmann::ordered_json json() const;
  void add_warnings(BenchContent& content) const;

  const BenchSettings& settings_;
  const BenchProgress& progress_;
  std::vector<std::vector<BenchRounds>> runs_;  // by load, then by system
  std::size_t done_ = 0;
};

Status LoadComparison::measure(BenchTurn& turn) {
  std::set<BenchOperation> preloaded;
  for (std::size_t index = 0; index < settings_.loads.size(); ++index) {
    const BenchLoad& load = settings_.loads[index];
    BenchPlan& plan = turn.plan;
    plan.operation = load.operation;
    plan.clients = load.clients;
    plan.inflight = load.inflight;
    plan.seed = settings_.plan.seed + index;  // a repeated ZADD would change nothing
    plan.preload = settings_.plan.preload && preloaded.insert(preloaded_by(load.operation)).second;
    plan.before_warmup = [&] { turn.servers.settle(kBackgroundWorkPatience); };
    BenchRequests requests(plan);
    Result<BenchResult> result = turn.measure(requests);
    if (!result) return std::unexpected(result.error());
    progress_(formatted("[%2zu/%zu] %-18s %-10s: %7.0f ops/s", ++done_,
                        runs_.size() * settings_.systems.size() * settings_.repeat,
                        settings_.systems[turn.system].label().c_str(), load.label().c_str(),
                        result->per_second()));
    runs_[index][turn.system].push_back(std::move(*result));
  }
  return {};
}

ReportTable LoadComparison::rates() const {
  ReportTable table{
      .caption = "Throughput, latency and CPU time per operation",
      .columns = {"Load", "System", "ops/s", "p50 ms", "p99 ms", "CPU us", "Generator us"},
      .text_columns = 2};
  if (settings_.repeat > 1) table.columns.emplace_back("ops/s range");
  table.columns.emplace_back("Note");
  for (std::size_t load = 0; load < settings_.loads.size(); ++load) {
    for (std::size_t system = 0; system < settings_.systems.size(); ++system) {
      const BenchRounds& rounds = runs_[load][system];
      std::vector<std::string> row{settings_.loads[load].label(),
                                   settings_.systems[system].label()};
      for (const BenchMetric& metric :
           {kBenchRate, kBenchP50, kBenchP99, kBenchCpu, kBenchOwnCpu}) {
        row.push_back(median_text(rounds, metric));
      }
      if (settings_.repeat > 1) row.push_back(spread_of(rounds, kBenchRate.of).range(0));
      row.emplace_back(is_generator_limited(rounds) ? "G" : "");
      table.rows.push_back(std::move(row));
    }
  }
  return table;
}

ReportTable LoadComparison::ratios() const {
  const std::vector<BenchSystem>& systems = settings_.systems;
  ReportTable table{.caption = "Throughput relative to each peer", .columns = {"Load"}};
  for (const BenchLoad& load : settings_.loads) table.rows.push_back({load.label()});
  for (std::size_t own = 0; own < systems.size(); ++own) {
    for (std::size_t peer = 0; peer < systems.size(); ++peer) {
      if (!systems[own].is_compared_with(systems[peer])) continue;
      table.columns.push_back(systems[own].label() + " / " + systems[peer].label());
      for (std::size_t load = 0; load < table.rows.size(); ++load) {
        table.rows[load].push_back(
            figure_digits(rate_ratio(runs_[load][own], runs_[load][peer]).median, 2));
      }
    }
  }
  return table;
}

nlohmann::ordered_json LoadComparison::json() const {
  nlohmann::ordered_json out{{"seconds", in_seconds(settings_.plan.duration)}};
  for (std::size_t index = 0; index < settings_.loads.size(); ++index) {
    const BenchLoad& load = settings_.loads[index];
    out["loads"].push_back({{"op", to_text(load.operation)},
                            {"clients", load.clients},
                            {"inflight", load.inflight},
                            {"results", bench_systems_json(settings_.systems, runs_[index])}});
  }
  return out;
}

void LoadComparison::add_warnings(BenchContent& content) const {
  bool limited = false;
  std::vector<const BenchRounds*> all;
  for (std::size_t system = 0; system < settings_.systems.size(); ++system) {
    const std::string name = settings_.systems[system].label();
    BenchErrors errors;
    std::uint64_t not_found = 0;
    for (std::size_t load = 0; load < settings_.loads.size(); ++load) {
      errors.add(runs_[load][system]);
      all.push_back(&runs_[load][system]);
      for (const BenchResult& run : runs_[load][system]) {
        not_found += run.not_found;
        limited = limited || run.generator_limited();
      }
    }
    errors.describe(name, content.errors);
    if (not_found > 0) {
      content.warnings.push_back(std::to_string(not_found) + " reads of " + name +
                                 " found no key.");
    }
  }
  if (const auto busy = busy_machine_warning(all)) content.warnings.push_back(*busy);
  if (limited) content.warnings.emplace_back(kGeneratorWarning);
}

BenchOutput LoadComparison::report(const BenchHost& host) const {
  const BenchPlan& plan = settings_.plan;
  BenchContent content{
      .kind = "bench_loads", .page = {.title = "Throughput by load"}, .tables = {rates()}};
  if (ReportTable table = ratios(); table.columns.size() > 1)
    content.tables.push_back(std::move(table));
  add_warnings(content);
  content.method = {"The load OP:NxM keeps M requests open on each of N connections for " +
                    flag_duration(plan.duration) + ". One cluster serves all loads of a round" +
                    (plan.preload ? ", and its keys are preloaded." : ".") +
                    " The column \"Generator us\" is the load generator's CPU time per operation."};
  const auto reads = [](const BenchLoad& load) {
    return load.operation == BenchOperation::kGet || load.operation == BenchOperation::kMixed;
  };
  const auto uses_raft = [](const BenchSystem& system) {
    return system.store == BenchStore::kCp || system.store == BenchStore::kEtcd;
  };
  if (!plan.consistency.empty()) {
    content.method.back() += ' ' + bench_levels_text(plan);
  } else if (std::ranges::any_of(settings_.loads, reads) &&
             std::ranges::any_of(settings_.systems, uses_raft)) {
    content.method.back() +=
        plan.serializable ? " CP reads are local." : " CP reads are linearizable.";
  }
  return render_bench_tables(settings_, host, std::move(content), json());
}

}  // namespace

Result<BenchOutput> compare_loads(BenchLoop& loop, const BenchSettings& settings,
                                  const BenchProgress& progress) {
  const std::int64_t total =
      settings.repeat * std::ssize(settings.systems) * std::ssize(settings.loads);
  progress(std::to_string(total) + (total == 1 ? " measurement" : " measurements") + ", at least " +
           flag_duration(total * (settings.plan.warmup + settings.plan.duration)));
  LoadComparison comparison(settings, progress);
  const Result<BenchHost> host =
      run_bench_rounds(loop, settings, [&](BenchTurn& turn) { return comparison.measure(turn); });
  if (!host) return std::unexpected(host.error());
  return comparison.report(*host);
}

}  // namespace capstan::lab
