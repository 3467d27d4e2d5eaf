// A sweep repeats a comparison over the values of one parameter and several seeds. SweepReport
// collects the results and shows the mean and range of each figure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "lab/report/workload_report.h"

namespace capstan::lab {

enum class SweepParameter : std::uint8_t { kRtt, kPartition, kSkew, kNodes };

struct SweepAxis {
  SweepParameter parameter = {};
  std::string_view name, label, unit, default_values, accepted;
  Micros unit_micros = 0;  // 0 if the values are plain numbers
  double min = 0, max = 0;
};

struct Sweep {
  SweepAxis axis = {};
  std::vector<double> values = {};  // ascending, in the unit of the axis

  std::string value_text(std::size_t point) const;  // "80ms"
};

// Reads "rtt" or "rtt=20ms,80ms". The error is a description of the accepted input.
std::expected<Sweep, std::string> parse_sweep(std::string_view text);

class SweepReport {
 public:
  // The runs use `seeds` consecutive seeds, starting at plan.seed.
  SweepReport(Sweep sweep, PlanOptions plan, std::uint32_t seeds, std::string machine);

  // Each adds one run at Sweep::values[point].
  void add(std::size_t point, const RunRecord& record, const Figures& figures);
  void add(std::size_t point, const WorkloadReport& report);

  Verdict verdict() const { return verdict_; }
  std::string text() const;
  std::string json() const;
  std::string html() const;

 private:
  struct Curve {
    std::string series;
    std::map<std::size_t, std::vector<double>> samples = {};  // by point, one per seed
  };
  struct Metric {
    std::string key, title, unit;
    std::vector<Curve> curves = {};
  };
  struct Sample;

  void record(std::size_t point, const Sample& sample);
  void note(std::size_t point, std::uint64_t seed, const std::string& message);
  LinePoint summary(const Curve& curve, std::size_t point) const;
  ReportTable table(const Metric& metric) const;
  LineChart chart(const Metric& metric) const;
  std::vector<const Metric*> shown() const;
  std::string conclusion() const;

  Sweep sweep_;
  PlanOptions plan_;
  std::uint32_t seeds_;
  std::string machine_;
  std::vector<Metric> metrics_;
  std::map<ComparedLevel, std::vector<std::string>> series_by_level_;
  std::vector<std::string> warnings_;
  Verdict verdict_ = Verdict::kYes;
};

}  // namespace capstan::lab
