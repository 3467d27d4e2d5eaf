#include "lab/report/run_warnings.h"

#include <algorithm>
#include <utility>

#include "lab/report/formatted.h"
#include "lab/run/latency.h"

namespace capstan::lab {
namespace {

constexpr Micros kSendDelayMax = 20 * kMillisecond;
constexpr Micros kUnloadedMedianMax = 50 * kMillisecond;
constexpr Micros kRoundTripsMax = 4;  // a read and then a write, both at a follower
constexpr double kUnavailablePercentMax = 20;

Micros median_outside_faults(const WorkloadRun& run) {
  std::vector<Micros> waits;
  for (const Operation& op : run.history) {
    const auto during = [&](const FaultWindow& fault) { return fault.contains(op.start); };
    if (op.start >= 0 && op.end != Operation::kNever && std::ranges::none_of(run.faults, during)) {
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

std::vector<std::string> overload_warnings(const PlanOptions& plan,
                                           const std::vector<const WorkloadRun*>& runs) {
  std::vector<std::string> warnings;
  const bool is_limited = plan.links.bits_per_second > 0;
  if (plan.net == Network::kVirtual && !is_limited) return warnings;
  const std::string advice =
      is_limited ? " The load may exceed the links. Lower --rate or raise --bandwidth."
                 : " Lower --rate or use --net=virtual.";
  Micros delay = 0;
  for (const WorkloadRun* run : runs) delay = std::max(delay, Latency(run->send_delays).p99());
  if (delay > kSendDelayMax) {
    warnings.push_back(
        "The load generator could not keep up: it sent 1 % of the requests at least " +
        duration_text(delay) + " late, so the timings are unreliable." + advice);
  }
  if (plan.net == Network::kDeployed) return warnings;  // its round-trip times are unknown
  for (const WorkloadRun* run : runs) {
    const Micros median = median_outside_faults(*run);
    if (median <= kUnloadedMedianMax + kRoundTripsMax * plan.links.longest()) continue;
    const char* name = run->mode() == Mode::kAp ? "AP" : run == runs.front() ? "CP" : "etcd";
    warnings.push_back(std::string("The ") + name +
                       " cluster could not keep up: without a fault, its median request took " +
                       duration_text(median) + '.' + advice);
  }
  return warnings;
}

std::string outage_warning(const PlanOptions& plan, const WorkloadRun& run) {
  if (plan.net == Network::kVirtual || !run.unsupported.empty()) return "";
  const Micros recovery = kSecond + 4 * plan.links.election_timeout();
  std::uint64_t operations = 0, unavailable = 0;
  for (const ExecutedOperation& op : run.operations) {
    const auto explains = [&](const FaultWindow& fault) {
      return op.end >= fault.from - fault.injection &&
             op.start < fault.to + fault.healing + recovery;
    };
    if (std::ranges::any_of(run.faults, explains)) continue;
    ++operations;
    if (op.completion == Completion::kRefused || op.completion == Completion::kUnknown)
      ++unavailable;
  }
  if (unavailable == 0 || percent_of(unavailable, operations) <= kUnavailablePercentMax) return "";
  return "Outside any fault, " + part_of(unavailable, operations) +
         " operations were refused or timed out. The cluster or this machine was overloaded or "
         "unhealthy. Lower --rate or raise --deadline.";
}

std::vector<std::string> run_warnings(const RunRecord& record) {
  const PlanOptions& plan = record.plan;
  std::vector<std::string> warnings = overload_warnings(plan, {&record.cp, &record.ap});
  if (plan.against_etcd && fault_hit_leader(record.cp, plan) != fault_hit_leader(record.ap, plan)) {
    warnings.emplace_back(
        "The fault hit the leader in only one cluster, so the outages are not comparable. Repeat "
        "the run.");
  }
  return warnings;
}

}  // namespace capstan::lab
