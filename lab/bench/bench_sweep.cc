#include "lab/bench/bench_sweep.h"

#include <algorithm>

#include "lab/bench/bench_figures.h"
#include "lab/report/formatted.h"

namespace capstan::lab {
namespace {

// Rounds down to two significant digits.
std::uint64_t round_offered_rate(double rate) {
  const auto whole = std::max<std::uint64_t>(1, static_cast<std::uint64_t>(rate));
  std::uint64_t unit = 1;
  while (whole / unit >= 100) unit *= 10;
  return whole / unit * unit;
}

using PointMeasured = std::function<void(const BenchCurve&, const BenchPoint&)>;

Status measure_curve(const BenchSettings& settings, BenchTurn& turn, BenchCurve& curve,
                     const PointMeasured& measured) {
  BenchRequests requests(turn.plan);  // one stream: inserts stay new and the preload runs once
  const auto measure = [&](BenchPoint& point) -> Status {
    turn.plan.rate = point.offered;
    Result<BenchResult> result = turn.measure(requests);
    if (!result) return std::unexpected(result.error());
    point.runs.push_back(std::move(*result));
    measured(curve, point);
    return {};
  };
  if (Status ok = measure(curve.common); !ok) return ok;
  if (Status ok = measure(curve.peak); !ok) return ok;
  curve.sweep.resize(settings.sweep.size());
  for (std::size_t i = 0; i < curve.sweep.size(); ++i) {
    curve.sweep[i].offered =
        round_offered_rate(curve.peak.runs.front().per_second() * settings.sweep[i] / 100);
    if (Status ok = measure(curve.sweep[i]); !ok) return ok;
  }
  return {};
}

}  // namespace

std::vector<const BenchPoint*> BenchCurve::points() const {
  std::vector<const BenchPoint*> all{&common};
  for (const BenchPoint& point : sweep) all.push_back(&point);
  std::ranges::stable_sort(all, {}, &BenchPoint::offered);
  all.push_back(&peak);
  return all;
}

Result<BenchSweep> run_bench_sweep(BenchLoop& loop, const BenchSettings& settings,
                                   const BenchProgress& progress) {
  BenchSweep sweep;
  for (const BenchSystem& system : settings.systems) {
    sweep.curves.push_back({.system = system, .common = {.offered = settings.plan.rate}});
  }
  const std::int64_t total = settings.repeat * settings.measurements_per_round();
  const Micros estimate = total * (settings.plan.warmup + settings.plan.duration) +
                          settings.repeat * std::ssize(settings.systems) * kSecond;
  progress(std::to_string(total) + " measurements, about " + std::to_string(estimate / kSecond) +
           " s");
  int done = 0;
  const PointMeasured measured = [&](const BenchCurve& curve, const BenchPoint& point) {
    progress(formatted("[%2d/%d] %-9s %9s: %7.0f ops/s, p99 %.2f ms", ++done,
                       static_cast<int>(total), curve.system.name.c_str(), point.label().c_str(),
                       point.runs.back().per_second(),
                       quantile_ms(point.runs.back().latency.all, 0.99)));
  };
  const Result<BenchHost> host = run_bench_rounds(loop, settings, [&](BenchTurn& turn) {
    return measure_curve(settings, turn, sweep.curves[turn.system], measured);
  });
  if (!host) return std::unexpected(host.error());
  sweep.host = *host;
  return sweep;
}

}  // namespace capstan::lab
