#include "lab/report/report_headlines.h"

#include <string>

#include "lab/report/formatted.h"

namespace capstan::lab {
namespace {

// Rounding never turns "some" into 0% or "almost all" into 100%.
std::string headline_share(std::uint64_t part, std::uint64_t whole) {
  if (whole == 0) return "-";
  if (part == 0) return "0%";
  if (part == whole) return "100%";
  const double percent = percent_of(part, whole);
  if (percent < 0.1) return "<0.1%";
  if (percent > 99.9) return ">99.9%";
  return formatted("%.1f%%", percent);
}

struct HeadlineText {
  const char* label;
  std::string value;
  const char* note;
};

std::vector<HeadlineText> headline_texts(const ModeFigures& mode, std::size_t faults) {
  const ReadWriteLatency& latency = mode.healthy.latency;
  const HeadlineText lost{"Writes lost", std::to_string(mode.accounts.lost),
                          "to a concurrent write"};
  if (faults == 0) {
    const StaleReads& stale = mode.healthy.stale;
    return {{"Write latency", report_latency_text(latency.writes.p50()), "p50, all nodes"},
            {"Write tail latency", report_latency_text(latency.writes.p99()), "p99, all nodes"},
            {"Read latency", report_latency_text(latency.reads.p50()), "p50, all nodes"},
            {"Stale reads", headline_share(stale.stale, stale.reads), "of answered reads"},
            lost};
  }
  const SideFigures& total = mode.faulted.total;
  const StaleReads& stale = mode.faulted.stale;
  const char* during = faults == 1 ? "all nodes, during the fault" : "all nodes, during faults";
  return {{"Writes accepted", headline_share(total.accepted, total.writes), during},
          {"Reads answered", headline_share(total.reads_answered, total.reads), during},
          {"Stale reads", headline_share(stale.stale, stale.reads), during},
          lost,
          {"Write latency", report_latency_text(latency.writes.p50()), "p50, healthy cluster"}};
}

}  // namespace

std::vector<Headline> compare_headlines(const RunRecord& record, const Figures& figures) {
  const std::size_t faults = figures.cp.faults.size();
  const auto cp = headline_texts(figures.cp, faults), ap = headline_texts(figures.ap, faults);
  std::vector<Headline> headlines(cp.size());
  for (std::size_t i = 0; i < cp.size(); ++i)
    headlines[i] = {cp[i].label, {{"CP", cp[i].value}, {record.other(), ap[i].value}}, cp[i].note};
  return headlines;
}

}  // namespace capstan::lab
