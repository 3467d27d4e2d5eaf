#include "lab/report/report_plots.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <vector>

#include "lab/report/formatted.h"
#include "lab/report/markup.h"
#include "lab/report/report_overlays.h"
#include "lab/report/report_page.h"
#include "node/config/terminal.h"

namespace capstan::lab {
namespace {

// Whom the plots tell apart: the first side, and all others.
bool is_first(const RunRecord& record, const Operation& op) {
  return side_of(record.plan.sides, op.node) == 0;
}
std::string first(const RunRecord& record) { return names_of(record.plan.sides.front()); }
std::string listed(const Side& nodes) {
  std::vector<std::string> names;
  for (const std::uint32_t node : nodes) names.push_back(node_name(node));
  return node::listed(names);
}

// All plots of a record end together, also where the nodes took longer than the load.
double seconds_shown(const RunRecord& record) {
  Micros end = 0;
  for (const WorkloadRun* run : {&record.cp, &record.ap}) {
    end = std::max(end, run->load_end);
    if (!run->replicas.divergence.empty()) end = std::max(end, run->replicas.divergence.back().at);
  }
  return in_seconds(end);
}

LineChart chart_of(const RunRecord& record, const WorkloadRun& run, const std::string& title,
                   std::string unit) {
  return {.title = record.name_of(run) + ": " + title,
          .x = {.label = "Time", .unit = "s", .min = 0, .max = seconds_shown(record)},
          .y = {.unit = std::move(unit)},
          .shaded = fault_shading(run)};
}

std::string pair(const RunRecord& record, const Figures& figures,
                 LineChart (*draw)(const RunRecord&, const WorkloadRun&, const ModeFigures&)) {
  std::vector charts{draw(record, record.cp, figures.cp), draw(record, record.ap, figures.ap)};
  share_y_axis(charts);
  return chart_grid(charts);
}

std::vector<LineSeries> series_by_side(const RunRecord& record, const ModeFigures& figures) {
  return {{first(record), SeriesColor::kGrey},
          {names_of(figures.together.nodes), SeriesColor::kGreen, true}};
}

// ---- Lanes --------------------------------------------------------------------------------------

// The worst answer in each slot: one refusal among many accepted writes is worth seeing.
LineChart lanes_chart(const RunRecord& record, const WorkloadRun& run, const ModeFigures& figures) {
  constexpr Micros kSlots = 28;
  LineChart chart = chart_of(record, run, "write outcomes by node", "node");
  chart.y = node_axis(record.plan.nodes);
  if (has_planned_fault(record)) {
    const SideFigures& alone = figures.alone;
    chart.caption =
        "During the " + std::string(record.plan.fault == Fault::kCut ? "partition, " : "fault, ") +
        listed(record.plan.sides.front()) + " accepted " + part_of(alone.accepted, alone.writes) +
        " writes (" + std::to_string(alone.refused) + " refused, " + std::to_string(alone.unknown) +
        " unknown); " + listed(figures.together.nodes) + " accepted " +
        part_of(figures.together.accepted, figures.together.writes) + ".";
  }
  const Micros slot = std::max<Micros>(run.load_end / kSlots, 1);
  std::map<std::pair<Micros, std::uint32_t>, Sign> worst;
  for (const Operation& op : run.history) {
    if (!op.is_write() || op.node >= record.plan.nodes || op.start < 0) continue;
    // A frozen node acknowledges a write when it resumes, not when the write was sent.
    const Micros at = op.acknowledged() ? op.end : op.start;
    Sign& sign = worst[{std::min(at / slot, kSlots - 1), op.node}];
    sign = std::max(sign, sign_of(op.outcome));
  }
  for (Sign sign : {Sign::kOk, Sign::kLocal, Sign::kRefused, Sign::kUnknown}) {
    chart.series.push_back({.name = std::string(to_text(sign)), .sign = sign});
  }
  for (const auto& [place, sign] : worst) {
    chart.series[static_cast<std::size_t>(sign)].points.emplace_back(
        in_seconds(place.first * slot + slot / 2), node_lane(place.second));
  }
  return chart;
}

// ---- Accepted writes ----------------------------------------------------------------------------

LineChart accepted_chart(const RunRecord& record, const WorkloadRun& run,
                         const ModeFigures& figures) {
  constexpr Micros kBucket = 250 * kMillisecond;
  std::vector rates(2, Throughput::in_steps_of(kBucket, run.load_end));
  for (const Operation& op : run.history) {
    if (op.is_write() && op.acknowledged()) rates[is_first(record, op) ? 0 : 1].add(op.end);
  }
  LineChart chart = chart_of(record, run, "writes accepted per second, by side", "writes/s");
  chart.caption = "Longest write outage: " + duration_text(figures.alone.longest_silence) + " at " +
                  listed(record.plan.sides.front()) + ", " +
                  duration_text(figures.together.longest_silence) + " at " +
                  listed(figures.together.nodes) + ".";
  if (figures.together.longest_silence >= kBucket) {
    chart.caption += " Queued writes cause a spike after an outage.";
  }
  chart.series = series_by_side(record, figures);
  for (std::size_t side = 0; side < 2; ++side) chart.series[side].points = rates[side].points();
  return chart;
}

// ---- Latency ------------------------------------------------------------------------------------

// The slowest accepted write of each fifth of a second and side; a line ends where a side accepts
// nothing.
LineChart latency_chart(const RunRecord& record, const WorkloadRun& run,
                        const ModeFigures& figures) {
  constexpr Micros kSlot = 200 * kMillisecond;
  std::array<std::map<Micros, Micros>, 4> slowest;  // n1, the others, refused, unknown
  for (const Operation& op : run.history) {
    if (!op.is_write() || op.end == Operation::kNever) continue;
    const std::size_t refused_or_unknown = op.outcome == Outcome::kFailed ? 2 : 3;
    Micros& worst = slowest[op.acknowledged() ? std::size_t{!is_first(record, op)}
                                              : refused_or_unknown][op.start / kSlot];
    worst = std::max(worst, op.end - op.start);
  }
  LineChart chart = chart_of(record, run, "write latency over time, maximum per 0.2 s", "ms");
  chart.caption = "Accepted writes: p50 " + duration_text(figures.latency.writes.p50()) + ", p99 " +
                  duration_text(figures.latency.writes.p99()) + ".";
  if (figures.alone.refusal_p99 >= 0) {
    chart.caption +=
        " Refusals at " + first(record) + ": p99 " + duration_text(figures.alone.refusal_p99) + ".";
  }
  chart.y = {.unit = "ms", .logarithmic = true, .min = 0.1};
  chart.series = series_by_side(record, figures);
  chart.series.push_back({.name = "refused", .sign = Sign::kRefused});
  chart.series.push_back({.name = "unknown", .sign = Sign::kUnknown});
  for (std::size_t i = 0; i < slowest.size(); ++i) {
    for (const auto& [slot, worst] : slowest[i]) {
      chart.series[i].points.emplace_back(in_seconds(slot * kSlot + kSlot / 2), in_millis(worst));
      const bool continues = slowest[i].contains(slot + 1) || slowest[i].contains(slot + 2);
      if (!chart.series[i].sign && !continues) chart.series[i].points.push_back({NAN, NAN});
    }
  }
  return chart;
}

// ---- The diagram of the exercise ----------------------------------------------------------------

std::string whole(double v) { return std::to_string(static_cast<int>(v)); }

struct BoxLine {
  std::string text;
  std::string style = "boxtext";
};

// Centred at (x, y).
std::string box(double x, double y, const std::vector<BoxLine>& lines) {
  constexpr double kBoxWidth = 196, kLineHeight = 17;
  const double height = kLineHeight * static_cast<double>(lines.size()) + 14;
  std::string out = "<rect class=\"box\" rx=\"6\" x=\"" + whole(x - kBoxWidth / 2) + "\" y=\"" +
                    whole(y - height / 2) + "\" width=\"" + whole(kBoxWidth) + "\" height=\"" +
                    whole(height) + "\"/>";
  double baseline = y - height / 2 + 19;
  for (const BoxLine& line : lines) {
    out += "<text class=\"" + line.style + "\" text-anchor=\"middle\" x=\"" + whole(x) + "\" y=\"" +
           whole(baseline) + "\">" + escaped(line.text) + "</text>";
    baseline += kLineHeight;
  }
  return out;
}

std::string arrow(double x1, double y1, double x2, double y2) {
  return "<line class=\"arrow\" marker-end=\"url(#tip)\" x1=\"" + whole(x1) + "\" y1=\"" +
         whole(y1) + "\" x2=\"" + whole(x2) + "\" y2=\"" + whole(y2) + "\"/>";
}

}  // namespace

bool is_usual_cut(const PlanOptions& plan) {
  return plan.sides == PlanOptions{}.sides && plan.fault == Fault::kCut &&
         plan.type == ValueType::kRegister && !plan.against_etcd;
}

Sign sign_of(Outcome outcome) {
  constexpr Sign kByOutcome[] = {Sign::kOk, Sign::kLocal, Sign::kRefused, Sign::kUnknown};
  return kByOutcome[static_cast<std::size_t>(outcome)];
}

std::string lanes_plots(const RunRecord& record, const Figures& figures) {
  return pair(record, figures, lanes_chart) +
         "<p class=\"note\">Each symbol shows the worst outcome in its interval. ok-local: "
         "accepted by this node while a peer was unreachable. refused: not applied. unknown: may "
         "or may not have been applied.</p>\n";
}

std::string accepted_plots(const RunRecord& record, const Figures& figures) {
  return pair(record, figures, accepted_chart);
}

std::string latency_plots(const RunRecord& record, const Figures& figures) {
  return pair(record, figures, latency_chart);
}

std::string exercise_diagram(const RunRecord& record, const Figures& figures) {
  constexpr double kMiddle = 210, kCp = 103, kAp = 317;
  const ModeFigures& cp = figures.cp;
  const ModeFigures& ap = figures.ap;
  const auto count = [](std::uint64_t n, const char* what) { return std::to_string(n) + what; };
  std::string out =
      "<svg class=\"diagram\" viewBox=\"0 0 420 450\" role=\"img\" aria-label=\"The CAP "
      "trade-off in this run\"><title>Consistency or availability</title><defs><marker "
      "id=\"tip\" viewBox=\"0 0 8 8\" refX=\"7\" refY=\"4\" markerWidth=\"7\" markerHeight=\"7\" "
      "orient=\"auto\"><path class=\"arrow\" d=\"M0 0L8 4L0 8\"/></marker></defs>";
  out += box(kMiddle, 26,
             {{"Network partition occurs"},
              {"n1 | n2 n3 for " + duration_text(record.cp.faults.at(0).length()), "boxnumber"}});
  out += box(kMiddle, 110, {{"Consistency first?"}, {"same load, same seed", "boxnumber"}});
  out += box(kCp, 213,
             {{"CP: reject writes at n1"},
              {count(cp.alone.refused, " refused"), "boxnumber refused"},
              {count(cp.alone.unknown, " unknown"), "boxnumber unknown"}});
  out += box(kAp, 213,
             {{"AP: accept writes at n1"},
              {count(ap.alone.accepted, " accepted"), "boxnumber ok-local"},
              {count(ap.alone.refused, " refused"), "boxnumber refused"}});
  out += box(kCp, 322,
             {{"Data stays consistent"},
              {"divergent keys:"},
              {std::to_string(cp.keys_with_two_values), "boxnumber"}});
  out += box(kAp, 322,
             {{"Temporary inconsistency"},
              {"divergent keys:"},
              {std::to_string(ap.keys_with_two_values), "boxnumber"}});
  out += box(
      kMiddle, 424,
      {{"Reconcile after the heal"},
       {"lost: CP " + std::to_string(cp.accounts.lost) + ", AP " + std::to_string(ap.accounts.lost),
        "boxnumber lost"}});
  out += arrow(kMiddle, 50, kMiddle, 84) + arrow(170, 134, 120, 178) + arrow(250, 134, 300, 178) +
         arrow(kCp, 246, kCp, 288) + arrow(kAp, 246, kAp, 288) + arrow(120, 355, 165, 399) +
         arrow(300, 355, 255, 399);
  out +=
      "<text text-anchor=\"end\" x=\"135\" y=\"158\">yes</text><text x=\"285\" "
      "y=\"158\">no</text>";
  return out + "</svg>\n";
}

LineAxis node_axis(std::uint32_t nodes) {
  LineAxis axis{.min = node_lane(nodes) + 0.5, .max = 0.5};
  for (std::uint32_t node = 0; node < nodes; ++node)
    axis.ticks.push_back({node_lane(node), node_name(node)});
  return axis;
}

}  // namespace capstan::lab
