// The reports of `capstan bench --compare`. Every figure is the median over the rounds.
#pragma once

#include <string>
#include <vector>

#include "lab/bench/bench_sweep.h"
#include "lab/report/report_page.h"

namespace capstan::lab {

class BenchReport {
 public:
  // Both arguments must outlive the report.
  BenchReport(const BenchSettings& settings, const BenchSweep& sweep)
      : settings_(settings), sweep_(sweep) {}

  std::string text() const;
  std::string json() const;
  std::string html() const;
  std::string svg() const;  // latency against throughput
  bool has_errors() const { return !errors().empty(); }

 private:
  std::string setup() const;
  std::string summary() const;
  std::vector<std::string> conditions()
      const;  // what is equal between the systems, and what is not
  std::vector<std::string> errors() const;
  std::vector<std::string> warnings() const;  // includes the errors
  ReportTable table() const;
  LineChart latency_chart() const;

  const BenchSettings& settings_;
  const BenchSweep& sweep_;
};

}  // namespace capstan::lab
