#include <algorithm>
#include <nlohmann/json.hpp>

#include "lab/bench/bench_figures.h"
#include "lab/bench/bench_tables.h"
#include "lab/report/formatted.h"
#include "net/io/uv_timer.h"

namespace capstan::lab {
namespace {

constexpr Micros kMemorySampleInterval = 50 * kMillisecond;
// Below these sizes, the report warns that a run is too short.
constexpr std::uint64_t kWindowsPerPartMin = 10;  // a window is the number of open requests
constexpr std::uint64_t kSteadyPayloadBytes = std::uint64_t{512} << 20;

struct GrowthNode {
  double written_per_payload_byte = 0, peak_mib = 0, idle_mib = 0;
};

// What one round shows in addition to its BenchResult.
struct GrowthRound {
  std::vector<double> rates = {};  // by part; fewer than kGrowthParts if all connections were lost
  std::vector<GrowthNode> nodes = {};
  double longest_put_ms = 0;
};

struct GrowthFigure {
  const char* field;  // in JSON
  const char* label;
  int decimals;
  double (*of)(const GrowthRound& round);
};

template <std::size_t part>
double growth_rate(const GrowthRound& round) {
  return part < round.rates.size() ? round.rates[part] : kNotMeasured;
}

template <double GrowthNode::* figure>
double highest_of_nodes(const GrowthRound& round) {
  return std::ranges::max(round.nodes, {}, figure).*figure;
}

double last_to_first_percent(const GrowthRound& round) {
  const double first = growth_rate<0>(round);
  return first > 0 ? 100 * growth_rate<kGrowthParts - 1>(round) / first : kNotMeasured;
}

double mean_written(const GrowthRound& round) {
  double sum = 0;
  for (const GrowthNode& node : round.nodes) sum += node.written_per_payload_byte;
  return sum / static_cast<double>(round.nodes.size());
}

constexpr GrowthFigure kGrowthFigures[] = {
    {"fifth_1_per_second", "Puts/s, first fifth", 0, growth_rate<0>},
    {"fifth_2_per_second", "Puts/s, second fifth", 0, growth_rate<1>},
    {"fifth_3_per_second", "Puts/s, third fifth", 0, growth_rate<2>},
    {"fifth_4_per_second", "Puts/s, fourth fifth", 0, growth_rate<3>},
    {"fifth_5_per_second", "Puts/s, last fifth", 0, growth_rate<4>},
    {"last_to_first_percent", "Last against first, %", 0, last_to_first_percent},
    {"written_per_payload_byte", "Bytes written per payload byte", 2, mean_written},
    {"peak_mib", "Peak memory, MiB", 0, highest_of_nodes<&GrowthNode::peak_mib>},
    {"idle_mib", "Idle memory, MiB", 0, highest_of_nodes<&GrowthNode::idle_mib>},
    {"longest_put_ms", "Longest put, ms", 0,
     [](const GrowthRound& round) { return round.longest_put_ms; }},
};

class GrowthComparison {
 public:
  GrowthComparison(const BenchSettings& settings, const BenchProgress& progress)
      : settings_(settings),
        progress_(progress),
        runs_(settings.systems.size()),
        rounds_(settings.systems.size()) {}

  Status measure(BenchTurn& turn);
  BenchOutput report(const BenchHost& host) const;

 private:
  ReportTable table() const;
  nlohmann::ordered_json json() const;

  const BenchSettings& settings_;
  const BenchProgress& progress_;
  std::vector<BenchRounds> runs_;  // by system
  std::vector<std::vector<GrowthRound>> rounds_;
};

Status GrowthComparison::measure(BenchTurn& turn) {
  const Result<std::vector<NodeUsage>> before = turn.servers.usage();
  if (!before) return std::unexpected(before.error());
  const auto payload =
      static_cast<double>(turn.plan.keys * (turn.plan.key_bytes + turn.plan.value_bytes));
  GrowthRound round{.nodes = std::vector<GrowthNode>(before->size())};
  const auto sample = [&]() -> Status {
    const Result<std::vector<NodeUsage>> now = turn.servers.usage();
    if (!now) return std::unexpected(now.error());
    for (std::size_t i = 0; i < now->size(); ++i) {
      GrowthNode& node = round.nodes[i];
      node.idle_mib = static_cast<double>((*now)[i].anonymous_bytes) / (1024 * 1024);
      node.peak_mib = std::max(node.peak_mib, node.idle_mib);
      node.written_per_payload_byte =
          static_cast<double>((*now)[i].written_bytes - (*before)[i].written_bytes) / payload;
    }
    return {};
  };
  net::Timer sampler(turn.loop.events());
  sampler.every(kMemorySampleInterval, [&] { std::ignore = sample(); });  // the last one is checked
  turn.plan.on_part = [&](const BenchPart& part) {
    round.rates.push_back(
        part.seconds > 0 ? static_cast<double>(part.latency.count()) / part.seconds : kNotMeasured);
    const double node_mib = highest_of_nodes<&GrowthNode::idle_mib>(round);
    progress_(formatted("[%zu/5] %-18s %7.0f puts/s, longest %.0f ms, %.0f MiB", round.rates.size(),
                        settings_.systems[turn.system].label().c_str(), round.rates.back(),
                        quantile_ms(part.latency, 1), node_mib));
  };
  BenchRequests requests(turn.plan);
  Result<BenchResult> result = turn.measure(requests);
  if (!result) return std::unexpected(result.error());
  if (!turn.loop.sleep(settings_.idle)) return fail(ErrorCode::kBusy, "interrupted");
  if (Status ok = turn.servers.check(); !ok) return ok;
  if (Status ok = sample(); !ok) return ok;
  round.longest_put_ms = quantile_ms(result->latency.all, 1);
  runs_[turn.system].push_back(std::move(*result));
  rounds_[turn.system].push_back(std::move(round));
  return {};
}

ReportTable GrowthComparison::table() const {
  const std::vector<BenchSystem>& systems = settings_.systems;
  ReportTable out{.caption = "Inserts of random new keys", .columns = {"Measure"}};
  for (const BenchSystem& system : systems) out.columns.push_back(system.label());
  const auto add_row = [&](const std::string& label, int decimals,
                           const std::function<Spread(std::size_t)>& of) {
    std::vector<std::string>& row = out.rows.emplace_back(1, label);
    for (std::size_t system = 0; system < systems.size(); ++system) {
      row.push_back(figure_digits(of(system).median, decimals));
    }
  };
  for (const GrowthFigure& figure : kGrowthFigures) {
    add_row(figure.label, figure.decimals,
            [&](std::size_t system) { return spread_of(rounds_[system], figure.of); });
  }
  add_row("CPU us per put", 1,
          [&](std::size_t system) { return spread_of(runs_[system], kBenchCpu.of); });
  add_row("Puts/s, all keys", 0,
          [&](std::size_t system) { return spread_of(runs_[system], kBenchRate.of); });
  for (std::size_t peer = 0; peer < systems.size(); ++peer) {
    if (!systems[peer].peer) continue;
    add_row("Relative to " + systems[peer].label(), 2, [&](std::size_t own) {
      return systems[own].is_compared_with(systems[peer]) ? rate_ratio(runs_[own], runs_[peer])
                                                          : Spread{};
    });
  }
  return out;
}

nlohmann::ordered_json GrowthComparison::json() const {
  const std::vector<BenchSystem>& systems = settings_.systems;
  nlohmann::ordered_json out{{"clients", settings_.plan.clients},
                             {"inflight", settings_.plan.inflight},
                             {"idle_seconds", in_seconds(settings_.idle)},
                             {"results", bench_systems_json(systems, runs_)}};
  for (std::size_t own = 0; own < systems.size(); ++own) {
    nlohmann::ordered_json& result = out["results"][systems[own].label()];
    for (const GrowthFigure& figure : kGrowthFigures) {
      result[figure.field] = spread_json(spread_of(rounds_[own], figure.of));
    }
    for (std::size_t round = 0; round < rounds_[own].size(); ++round) {
      nlohmann::ordered_json& run = result["runs"][round];
      for (const GrowthFigure& figure : kGrowthFigures)
        run[figure.field] = figure.of(rounds_[own][round]);
      for (const GrowthNode& node : rounds_[own][round].nodes) {
        run["nodes"].push_back({{"written_per_payload_byte", node.written_per_payload_byte},
                                {"peak_mib", node.peak_mib},
                                {"idle_mib", node.idle_mib}});
      }
    }
  }
  return out;
}

BenchOutput GrowthComparison::report(const BenchHost& host) const {
  BenchContent content{.kind = "bench_growth",
                       .page = {.title = "Throughput as the data grows"},
                       .tables = {table()}};
  for (std::size_t system = 0; system < runs_.size(); ++system) {
    const std::string name = settings_.systems[system].label();
    BenchErrors errors;
    errors.add(runs_[system]);
    errors.describe(name, content.errors);
    if (is_generator_limited(runs_[system])) {
      content.warnings.push_back("The load generator could not keep up with " + name + '.');
    }
  }
  const BenchPlan& plan = settings_.plan;
  if (plan.keys / kGrowthParts < kWindowsPerPartMin * plan.clients * plan.inflight) {
    content.warnings.emplace_back(
        "A fifth of the keys is too small for the number of open requests, so its rate is "
        "unreliable. Raise --keys.");
  }
  if (plan.keys * (plan.key_bytes + plan.value_bytes) < kSteadyPayloadBytes) {
    content.warnings.emplace_back(
        "The payload is under 512 MiB, so fixed costs such as preallocated WAL segments inflate "
        "the written bytes.");
  }
  content.method = {
      "The load keeps " + std::to_string(settings_.plan.inflight) + " puts open on each of " +
      std::to_string(settings_.plan.clients) + " connections. The nodes then idle for " +
      flag_duration(settings_.idle) +
      ". Written bytes are the mean of the nodes and include the idle time. Payload is keys and "
      "values. Memory is the anonymous resident memory of the largest node, sampled every " +
      flag_duration(kMemorySampleInterval) + '.'};
  return render_bench_tables(settings_, host, std::move(content), json());
}

}  // namespace

Result<BenchOutput> compare_growth(BenchLoop& loop, const BenchSettings& settings,
                                   const BenchProgress& progress) {
  GrowthComparison comparison(settings, progress);
  const Result<BenchHost> host =
      run_bench_rounds(loop, settings, [&](BenchTurn& turn) { return comparison.measure(turn); });
  if (!host) return std::unexpected(host.error());
  return comparison.report(*host);
}

}  // namespace capstan::lab
