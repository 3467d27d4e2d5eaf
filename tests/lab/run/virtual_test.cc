// A whole comparison in simulated time: the same judges as on real nodes, in a fraction of a
// second.
#include <doctest/doctest.h>

#include "core/util/trace.h"
#include "lab/commands/comparison.h"
#include "lab/report/report.h"
#include "lab/report/scorecard.h"
#include "tests/support/asked.h"

namespace capstan::lab {
namespace {

struct VirtualRun {
  RunRecord record;
  Figures figures;
};

VirtualRun run_virtual(PlanOptions plan) {
  set_trace_level(Level::kOff);
  plan.net = Network::kVirtual;
  plan.keys = 100;
  plan.writes_per_second = 50;
  const ComparisonResult result = run_comparison({.plan = quick(plan)});
  set_trace_level(Level::kInfo);
  REQUIRE(result.has_value());
  return {*result, figures_of(*result)};
}

TEST_CASE("virtual: one plan gives one report, to the byte, and another seed another") {
  const VirtualRun one = run_virtual({}), again = run_virtual({}), other = run_virtual({.seed = 8});
  CHECK(report_json(one.record, one.figures) == report_json(again.record, again.figures));
  CHECK(report_html(one.record, one.figures) == report_html(again.record, again.figures));
  CHECK(to_jsonl(one.record.cp.history) == to_jsonl(again.record.cp.history));
  CHECK(to_jsonl(one.record.cp.history) != to_jsonl(other.record.cp.history));
}

TEST_CASE("virtual: whatever happens to whom, both modes keep what they promise") {
  std::vector<PlanOptions> plans;
  for (const Fault fault :
       {Fault::kCut, Fault::kDeaf, Fault::kMute, Fault::kFlap, Fault::kPause, Fault::kKill}) {
    for (std::size_t type = 0; type < std::size(kValueTypes); ++type) {
      plans.push_back({.type = static_cast<ValueType>(type), .fault = fault});
    }
  }
  for (const Scenario& one : kScenarios) {
    plans.push_back({.fault = one.fault, .leader = one.leader_side});
  }
  for (const std::uint32_t nodes : {2u, 4u, 5u, 7u}) {
    plans.push_back({.nodes = nodes, .sides = first_alone(nodes)});
  }
  plans.push_back({.nodes = 5, .sides = {{0, 1}, {2, 3}, {4}}});
  // Where not all are tried, some of each type.
  const std::size_t count = test::share_of(plans.size()), step = count < plans.size() ? 11 : 1;
  for (std::size_t n = 0; n < count; ++n) {
    const std::size_t i = n * step % plans.size();
    const PlanOptions& plan = plans[i];
    PlanOptions seeded = plan;
    seeded.seed = i + 1;
    const VirtualRun run = run_virtual(seeded);
    INFO(broken_promises(run.record, run.figures));
    // Whose client has given up may have overwritten what nobody saw.
    const bool undecided = plan.fault == Fault::kPause && run.figures.ap.accounts.undecided > 0;
    CHECK(run.figures.verdict == (undecided ? Verdict::kUnknown : Verdict::kYes));
    CHECK(run.figures.cp.accounts.lost == 0);
    // AP takes every write of whoever runs.
    if (plan.fault == Fault::kPause || plan.fault == Fault::kKill) continue;
    // But for what it cannot be sure is there.
    CHECK((run.figures.ap.alone.refused > 0) == (plan.type == ValueType::kBounded));
    CHECK(run.figures.ap.alone.unknown == 0);
  }
}

}  // namespace
}  // namespace capstan::lab
