#include <nlohmann/json.hpp>

#include "core/util/version.h"
#include "lab/report/workload_report.h"

namespace capstan::lab {
namespace {

using nlohmann::ordered_json;

ordered_json workload_latency_json(const ReadWriteLatency& both) {
  const auto percentiles = [](const Latency& latency) -> ordered_json {
    if (latency.count() == 0) return {{"count", 0}};
    return {{"count", latency.count()},
            {"p50_us", latency.p50()},
            {"p99_us", latency.p99()},
            {"max_us", latency.max()}};
  };
  return {{"writes", percentiles(both.writes)}, {"reads", percentiles(both.reads)}};
}

ordered_json workload_phase_json(const WorkloadPhase& phase) {
  ordered_json json{{"latency", workload_latency_json(phase.latency)}};
  for (std::uint32_t node = 0; node < phase.nodes.size(); ++node)
    json["latency_by_node"][node_name(node)] = workload_latency_json(phase.nodes[node]);
  json["t_visibility"] = ordered_json::array();
  for (const VisibilityBucket& bucket : phase.visibility.buckets) {
    json["t_visibility"].push_back({{"from_us", bucket.from},
                                    {"to_us", bucket.to},
                                    {"reads", bucket.reads},
                                    {"stale", bucket.stale},
                                    {"probability", bucket.probability()}});
  }
  if (phase.visibility.stale_until >= 0) json["stale_until_us"] = phase.visibility.stale_until;
  return json;
}

ordered_json completions_json(const CompletionCounts& counts) {
  ordered_json json{{"attempted", counts.attempted}};
  for (std::size_t i = 0; i < counts.by_completion.size(); ++i)
    json[std::string(kCompletions[i])] = counts.by_completion[i];
  json["acknowledged_ok_local"] = counts.ok_local;
  return json;
}

ordered_json deployment_json(const WorkloadFigures& f) {
  ordered_json json{{"verdict", to_text(f.verdict)},
                    {"invariants", ordered_json::array()},
                    {"refusals", f.writes.refusals() + f.reads.refusals()},
                    {"lost_updates", f.lost_updates},
                    {"writes", completions_json(f.writes)},
                    {"reads", completions_json(f.reads)},
                    {"register_reads", f.stale.reads},
                    {"stale_register_reads", f.stale.stale},
                    {"faults", ordered_json::array()},
                    {"problems", f.problems},
                    {"warnings", f.warnings},
                    {"healthy", workload_phase_json(f.healthy)}};
  if (!f.faults.empty()) json["faulted"] = workload_phase_json(f.faulted);
  for (const auto& [invariant, dataset, violations] : f.invariants) {
    json["invariants"].push_back(
        {{"name", invariant.name},
         {"rule", kInvariantRules[static_cast<std::size_t>(invariant.rule)]},
         {"data", dataset},
         {"violations", violations.operations},
         {"keys", violations.keys},
         {"example", violations.example}});
  }
  for (const FaultWindow& fault : f.faults) {
    json["faults"].push_back({{"fault", to_text(fault.fault)},
                              {"sides", cut_text(fault.sides)},
                              {"from_us", fault.from},
                              {"to_us", fault.to}});
  }
  return json;
}

ordered_json workload_plan_json(const Workload& workload, const PlanOptions& plan) {
  ordered_json json{{"seed", plan.seed},
                    {"nodes", plan.nodes},
                    {"net", kNetworks[static_cast<std::size_t>(plan.net)]},
                    {"durability", capstan::to_text(plan.durability)},
                    {"duration_us", plan.load_end},
                    {"rate", *workload.rate},
                    {"leader", node_name(plan.leader.value_or(0))},
                    {"election_timeout_us", plan.links.election_timeout()},
                    {"regions", plan.links.regions}};
  for (std::uint32_t from = 0; from < plan.nodes; ++from) {
    for (std::uint32_t to = 0; to < plan.nodes; ++to)
      json["rtt_us"][from][to] = plan.links.between(from, to);
  }
  for (const Dataset& data : workload.data) {
    json["data"].push_back(
        {{"name", data.name},
         {"type", to_text(data.type)},
         {"keys", data.keys},
         {"distribution", kKeyDistributions[static_cast<std::size_t>(data.distribution)]}});
  }
  return json;
}

}  // namespace

std::string workload_json(const WorkloadReport& report) {
  ordered_json json{{"v", 1},
                    {"kind", "workload"},
                    {"workload", report.workload.name},
                    {"verdict", to_text(report.verdict())},
                    {"command", report.plan.command},
                    {"version", node::kVersion},
                    {"machine", report.machine},
                    {"plan", workload_plan_json(report.workload, report.plan)}};
  for (const WorkloadFigures& f : report.columns)
    json[deployment_key(f.deployment)] = deployment_json(f);
  return json.dump(1, ' ', false, ordered_json::error_handler_t::replace) + '\n';
}

std::string operations_jsonl(const WorkloadRun& run) {
  std::string text;
  for (const ExecutedOperation& op : run.operations) {
    ordered_json line{{"op", to_text(op.planned.action)},
                      {"key", op.planned.key},
                      {"node", node_name(op.node)},
                      {"start_us", op.start},
                      {"end_us", op.end},
                      {"result", kCompletions[static_cast<std::size_t>(op.completion)]}};
    if (op.reason != Reason::kNone) line["reason"] = capstan::to_text(op.reason);
    if (op.planned.count > 0) line["count"] = op.planned.count;
    if (op.planned.action == WorkloadAction::kScan) line["rows"] = op.rows;
    if (!op.id.empty()) line["id"] = op.id;
    text += line.dump() + '\n';
  }
  for (const auto& [key, content] : run.final_state) {
    ordered_json line{
        {"op", "final"}, {"key", key}, {"number", content.number}, {"ids", ordered_json::array()}};
    for (const std::string& value : content.values) line["ids"].push_back(write_id_in(value));
    text += line.dump() + '\n';
  }
  return text;
}

}  // namespace capstan::lab
