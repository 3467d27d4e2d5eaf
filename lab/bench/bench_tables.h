// The runs of `capstan bench --compare` whose result is a set of tables: --loads and --grow.
// Both fail if a cluster does not start, a node ends or the loop is interrupted. Failed requests
// are part of the result.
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

struct BenchTables {
  std::string kind = {};  // in JSON
  std::string title = {};
  std::vector<ReportTable> tables = {};
  std::vector<std::string> errors = {}, warnings = {}, method = {};
};

// Adds the setup that both runs share. The JSON report includes the fields of `results`.
BenchOutput render_bench_tables(const BenchSettings& settings, const BenchHost& host,
                                BenchTables content, const nlohmann::ordered_json& results);

}  // namespace capstan::lab
