// The report writer of `capstan bench --compare`, and its runs whose result is a set of tables:
// --loads, --grow and --app. They fail if a cluster does not start, a node ends or the loop is
// interrupted. Failed requests are part of the result.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "lab/bench/bench_rounds.h"
#include "lab/report/report_page.h"

namespace capstan::lab {

struct BenchOutput {
  std::string text = {}, json = {}, html = {}, svg = {};  // `svg` may be empty
  bool has_errors = false;
};

// Measures every load in a closed loop. One cluster serves all loads of a system in a round.
Result<BenchOutput> compare_loads(BenchLoop& loop, const BenchSettings& settings,
                                  const BenchProgress& progress);

// Inserts new keys into an empty cluster, and observes the rate, the disk writes and the memory.
Result<BenchOutput> compare_growth(BenchLoop& loop, const BenchSettings& settings,
                                   const BenchProgress& progress);

// Runs a sustained load, and observes the rate, the latency, the memory and the disk over time.
Result<BenchOutput> compare_app(BenchLoop& loop, const BenchSettings& settings,
                                const BenchProgress& progress);

struct BenchContent {
  std::string kind = {};  // in JSON
  // The title, and optionally a verdict, headlines and charts. The writer fills in the rest.
  ReportPage page = {};
  std::vector<ReportTable> tables = {};
  std::vector<std::string> errors = {}, warnings = {}, method = {};
};

// Writes the text, JSON and HTML. The JSON report includes the fields of `results`.
BenchOutput render_bench_report(const BenchSettings& settings, const BenchHost& host,
                                const std::string& setup, BenchContent content,
                                const nlohmann::ordered_json& results);
// The same, with the setup and the method that these runs share.
BenchOutput render_bench_tables(const BenchSettings& settings, const BenchHost& host,
                                BenchContent content, const nlohmann::ordered_json& results);

// "3-node clusters, durability sync, RTT 80ms"
std::string topology_text(const BenchTopology& topology);

}  // namespace capstan::lab
