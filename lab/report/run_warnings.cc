#include "lab/report/run_warnings.h"

#include <algorithm>
#include <utility>

#include "lab/report/scorecard.h"
#include "lab/run/latency.h"

namespace capstan::lab {
namespace {

constexpr Micros kSendDelayMax = 20 * kMillisecond;
constexpr Micros kUnloadedMedianMax = 50 * kMillisecond;
constexpr Micros kRoundTripsMax = 4;  // a read and then a write, both at a follower

Micros median_outside_faults(const WorkloadRun& run) {
  std::vector<Micros> waits;
  for (const Operation& op : run.history) {
    const auto during = [&](const FaultWindow& fault) { return fault.contains(op.start); };
    if (op.end != Operation::kNever && std::ranges::none_of(run.faults, during)) {
      waits.push_back(op.end - op.start);
    }
  }
  return Latency(std::move(waits)).p50();
}

bool fault_hit_leader(const WorkloadRun& run, const PlanOptions& plan) {
  return std::ranges::any_of(cut_off(plan.sides), [&](std::uint32_t node) {
    return node_name(node) == run.replicas.leader_at_cut;
  });
}

}  // namespace

std::vector<std::string> run_warnings(const RunRecord& record) {
  const PlanOptions& plan = record.plan;
  std::vector<std::string> warnings;
  if (plan.net == Network::kVirtual) return warnings;
  const std::string advice = " Lower --rate or use --net=virtual.";
  const Micros delay =
      std::max(Latency(record.cp.send_delays).p99(), Latency(record.ap.send_delays).p99());
  if (delay > kSendDelayMax) {
    warnings.push_back(
        "The load generator could not keep up: it sent 1 % of the requests at least " +
        duration_text(delay) + " late, so the timings are unreliable." + advice);
  }
  for (const WorkloadRun* run : {&record.cp, &record.ap}) {
    const Micros median = median_outside_faults(*run);
    if (median <= kUnloadedMedianMax + kRoundTripsMax * plan.links.longest()) continue;
    warnings.push_back("The " + record.name_of(*run) +
                       " cluster could not keep up: without a fault, its median request took " +
                       duration_text(median) + '.' + advice);
  }
  if (plan.against_etcd && fault_hit_leader(record.cp, plan) != fault_hit_leader(record.ap, plan)) {
    warnings.emplace_back(
        "The fault hit the leader in only one cluster, so the outages are not comparable. Repeat "
        "the run.");
  }
  return warnings;
}

}  // namespace capstan::lab
