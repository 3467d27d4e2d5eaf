// The JSON reports of a comparison and of a workload.
#include <nlohmann/json.hpp>

#include "core/util/version.h"
#include "lab/report/report.h"
#include "lab/report/workload_decision.h"
#include "lab/report/workload_report.h"

namespace capstan::lab {
namespace {

using Json = nlohmann::ordered_json;

Json side_json(const SideFigures& side) {
  Json json{{"writes", side.writes},   {"accepted", side.accepted},
            {"refused", side.refused}, {"unknown", side.unknown},
            {"reads", side.reads},     {"reads_answered", side.reads_answered}};
  json["reads_refused"] = side.reads_refused;
  json["writes_delayed"] = side.writes_late;
  json["reads_delayed"] = side.reads_late;
  if (side.refusal_p99 >= 0) json["refusal_us_p99"] = side.refusal_p99;
  if (side.unknown_max >= 0) json["unknown_us_max"] = side.unknown_max;
  json["longest_silence_us"] = side.longest_silence;
  return json;
}

Json percentiles_json(const Latency& latency) {
  Json json{{"count", latency.count()}};
  if (latency.count() == 0) return json;
  json["p50_us"] = latency.p50();
  json["p99_us"] = latency.p99();
  json["max_us"] = latency.max();
  return json;
}

Json read_write_json(const ReadWriteLatency& latency) {
  return {{"writes", percentiles_json(latency.writes)}, {"reads", percentiles_json(latency.reads)}};
}

// Appends the latency and the t-visibility of a phase to `json`.
Json phase_latency_json(const PhaseFigures& phase, Json json = {}) {
  json["latency"] = read_write_json(phase.latency);
  for (std::uint32_t node = 0; node < phase.nodes.size(); ++node) {
    json["latency_by_node"][node_name(node)] = read_write_json(phase.nodes[node]);
  }
  json["t_visibility"] = Json::array();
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

Json phase_figures_json(const PhaseFigures& phase) {
  Json json = side_json(phase.total);
  json["stale_reads"] = phase.stale.stale;
  return phase_latency_json(phase, std::move(json));
}

Json fault_figures_json(const FaultFigures& fault) {
  Json json{{"fault", to_text(fault.window.fault)},
            {"from_us", fault.window.from},
            {"to_us", fault.window.to},
            {"stale_reads", fault.stale.stale}};
  for (const SideFigures& side : fault.sides) {
    json["sides"][names_of(side.nodes, "_")] = side_json(side);
  }
  return json;
}

Json accounts_json(const Accounts& a) {
  return {{"acknowledged", a.acknowledged},
          {"survived", a.survived},
          {"superseded", a.superseded},
          {"merged", a.merged},
          {"lost", a.lost},
          {"expired", a.expired},
          {"unaccounted", a.unaccounted},
          {"undecided", a.undecided},
          {"unknown",
           {{"writes", a.unknown},
            {"applied", a.unknown_applied},
            {"not_applied", a.unknown_not_applied},
            {"undecided", a.unknown_undecided}}}};
}

Json check_json(Verdict verdict, const std::string& evidence, bool promised = true) {
  Json json{{"verdict", to_text(verdict)}, {"promised", promised}};
  if (!evidence.empty()) json["evidence"] = evidence;
  return json;
}

// Each lost write with the body that won, where a conflict log names it.
Json lost_json(const WorkloadRun& run, const Accounts& accounts) {
  Json list = Json::array();
  for (const Operation& op : accounts.lost_writes) {
    Json entry{{"id", op.write_id}, {"key", op.key}, {"value", op.value}, {"at_us", op.start}};
    for (const Conflict& conflict : run.conflicts) {
      if (conflict.loser_id != op.write_id) continue;
      entry["winner_id"] = conflict.winner_id;
      entry["winner_value"] = conflict.winner_value;
      entry["rule"] = conflict.rule;
      break;
    }
    list.push_back(std::move(entry));
  }
  return list;
}

// A side's figures stand under its nodes' names: "n1", "n2_n3".
Json mode_json(const WorkloadRun& run, const ModeFigures& f, const PlanOptions& plan) {
  Json json{{"cut_at_us", run.faults.empty() ? plan.load_end : run.faults.front().from},
            {"heal_at_us", run.faults.empty() ? plan.load_end : run.faults.front().to},
            {"load_end_us", run.load_end},
            {"durability", run.replicas.durability},
            {"operations", run.history.size()}};
  for (const SideFigures& side : f.sides) json[names_of(side.nodes, "_")] = side_json(side);
  json["reads_during_cut"] = f.faulted.stale.reads;
  json["stale_reads_during_cut"] = f.faulted.stale.stale;
  json["stale_reads"] = f.stale_overall.stale;
  json["keys_with_two_values"] = f.keys_with_two_values;
  json["write_us_p50"] = std::max<Micros>(f.latency.writes.p50(), 0);
  json["write_us_p99"] = std::max<Micros>(f.latency.writes.p99(), 0);
  json["read_us_p50"] = std::max<Micros>(f.latency.reads.p50(), 0);
  json["read_us_p99"] = std::max<Micros>(f.latency.reads.p99(), 0);
  json["healthy"] = phase_figures_json(f.healthy);
  if (!f.faults.empty()) json["faulted"] = phase_figures_json(f.faulted);
  json["faults"] = Json::array();
  for (const FaultFigures& fault : f.faults) json["faults"].push_back(fault_figures_json(fault));
  json["send_delay"] = percentiles_json(Latency(run.send_delays));
  if (!run.replicas.leader_at_cut.empty()) json["leader_at_cut"] = run.replicas.leader_at_cut;
  if (f.correct_after >= 0) {
    json[names_of(cut_off(plan.sides), "_") + "_writes_again_after_us"] = f.correct_after;
  }
  if (f.equal_after >= 0) json["equal_again_after_us"] = f.equal_after;
  if (f.heal_stall >= 0) json["others_longest_silence_after_heal_us"] = f.heal_stall;
  if (f.reconcile_bytes >= 0) json["reconcile_bytes"] = f.reconcile_bytes;
  json["accounts"] = accounts_json(f.accounts);
  json["checks"] = {
      {"linearizable",
       check_json(f.linearizable.verdict, f.linearizable.counterexample, run.mode() == Mode::kCp)},
      {"all_nodes_equal", check_json(f.convergence.verdict, f.convergence.detail)},
      {"every_acknowledged_write_accounted_for",
       check_json(f.accounts.verdict, f.accounts.detail)}};
  if (run.mode() == Mode::kAp)
    json["checks"]["causally_consistent"] = check_json(f.causal.verdict, f.causal.evidence());
  json["problems"] = run.problems;
  json["lost_writes"] = lost_json(run, f.accounts);
  Json samples = Json::array();
  for (const DivergenceSample& sample : run.replicas.divergence) {
    samples.push_back({sample.at, sample.keys});
  }
  json["differing_keys_by_us"] = std::move(samples);
  return json;
}

Json completions_json(const CompletionCounts& counts) {
  Json json{{"attempted", counts.total()}};
  for (std::size_t i = 0; i < counts.by_completion.size(); ++i)
    json[std::string(kCompletions[i])] = counts.by_completion[i];
  json["acknowledged_ok_local"] = counts.ok_local;
  return json;
}

Json deployment_json(const WorkloadFigures& f) {
  Json json{{"verdict", to_text(f.verdict)},
            {"invariants", Json::array()},
            {"refusals", f.writes.failed + f.reads.failed},
            {"lost_updates", f.lost.operations},
            {"level", to_text(f.deployment.level)},
            {"guarantee",
             {{"name", guarantee_name(f.deployment.level)}, {"verdict", to_text(f.guarantee)}}},
            {"unserved", f.unserved()},
            {"retries", f.retries},
            {"served_by_another_node", f.served_elsewhere},
            {"key_reads", f.stale.reads},
            {"stale_reads", f.stale.stale},
            {"unsupported", f.unsupported},
            {"writes", completions_json(f.writes)},
            {"reads", completions_json(f.reads)},
            {"register_reads", f.stale_registers.reads},
            {"stale_register_reads", f.stale_registers.stale},
            {"faults", Json::array()},
            {"problems", f.problems},
            {"warnings", f.warnings},
            {"healthy", phase_latency_json(f.healthy)}};
  if (!f.faults.empty()) json["faulted"] = phase_latency_json(f.faulted);
  for (const RunSummary& run : f.runs) {
    json["runs"].push_back({{"mean_latency_ms", run.latency_ms},
                            {"unserved", run.unserved},
                            {"stale_reads", run.stale_reads},
                            {"lost_updates", run.lost_writes},
                            {"violations", run.violations},
                            {"retries", run.retries}});
  }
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

Json trial_json(const TrialRecord& result, const std::vector<StoryStep>& story) {
  Json json;
  json["result"] = kTrialVerdicts[std::to_underlying(result.kind)];
  json["invariant"] = result.invariant;
  json["message"] = result.message;
  json["operations"] = result.operations.size();
  json["steps"] = Json::array();
  for (const StoryStep& step : story) {
    json["steps"].push_back({{"at_us", step.at}, {"text", step.text}, {"requests", step.requests}});
  }
  return json;
}

Json search_json(const WorkloadReport& report, const WorkloadFigures& f) {
  Json json;
  if (!f.search) return json;
  const Coverage& coverage = f.search->coverage;
  json["complete"] = f.search->is_complete;
  json["trials"] = coverage.trials;
  json["undecided"] = coverage.undecided;
  json["user_moves"] = coverage.user_moves;
  json["longest_partition_us"] = coverage.longest_partition;
  json["longest_wait_us"] = coverage.longest_wait;
  json["most_repetitions"] = coverage.most_repetitions;
  json["unreached"] = Json::array();
  for (const auto& [kind, value, operation] : coverage.unreached) {
    json["unreached"].push_back(
        {{kind == UnreachedLimit::Kind::kCount ? "count" : "seconds", value},
         {"operation", operation.empty() ? Json() : Json(operation)}});
  }
  for (std::size_t i = 0; i < kRisks.size(); ++i)
    json[is_client_risk(static_cast<Risk>(i)) ? "client_faults" : "faults"][kRisks[i]] =
        coverage.faults[i];
  const OrderCoverage& orders = f.search->orders;
  json["orders"] = {{"completed", kOrderBounds[std::to_underlying(orders.completed)]},
                    {"pairs", orders.pairs},
                    {"run", orders.orders},
                    {"skipped", orders.skipped}};
  for (const OperationCoverage& op : coverage.operations) {
    json["operations"].push_back({{"name", op.type.name},
                                  {"started", op.started},
                                  {"completed", op.completed},
                                  {"wrote", op.wrote}});
  }
  json["races"] = Json::array();
  for (const auto& [pair, counts] : coverage.races) {
    Json& race = json["races"].emplace_back();
    for (const std::uint32_t type : {pair.first, pair.second})
      race["operations"].push_back(coverage.operations[type].type.name);
    for (std::size_t i = 0; i < kRaces.size(); ++i) race[kRaces[i]] = counts[i];
  }
  Json& example = json["counterexample"];
  if (const Counterexample* found = f.counterexample()) {
    example = trial_json(found->result, counterexample_story(f));
    example["replay"] = replay_command(report, f);
  }
  return json;
}

void add_reasons(const Decision& decision, Json& json) {
  json["application_bug"] = decision.has_application_bug;
  json["warnings"] = decision.warnings;
  json["advised"] = decision.advised != nullptr ? Json(decision.advised->deployment.key()) : Json();
  json["gaps"] = Json::array();
  for (const EvidenceGap& gap : decision.gaps) {
    json["gaps"].push_back({{"kind", kEvidenceGaps[std::to_underlying(gap.kind)]},
                            {"names", gap.names},
                            {"lines", gap.lines},
                            {"prefixes", gap.prefixes}});
  }
  json["not_guaranteed"] =
      decision.choice != nullptr ? missing_guarantees(decision.choice->deployment) : "";
  json["rejected"] = Json::array();
  for (const WorkloadFigures* f : decision.rejected)
    json["rejected"].push_back({{"column", f->deployment.key()}, {"reason", rejection_reason(*f)}});
  json["keyspaces"] = Json::array();
  for (const KeyspaceAdvice& one : decision.keyspaces) {
    json["keyspaces"].push_back(
        {{"prefix", one.prefix}, {"holds", one.holds}, {"needs_renaming", one.needs_renaming}});
  }
}

Json workload_plan_json(const Workload& workload, const PlanOptions& plan) {
  Json json{{"seed", plan.seed},
            {"nodes", plan.nodes},
            {"net", kNetworks[static_cast<std::size_t>(plan.net)]},
            {"durability", capstan::to_text(plan.durability)},
            {"duration_us", plan.load_end},
            {"rate", *workload.rate},
            {"leader", plan.leader ? node_name(*plan.leader) : ""},
            {"client",
             {{"routing", kRoutings[std::to_underlying(workload.client.routing)]},
              {"reach", kReaches[std::to_underlying(workload.client.reach)]},
              {"deadline_us", workload.client.deadline_on(plan.links)},
              {"timeout_us", workload.client.timeout_on(plan.links)}}},
            {"election_timeout_us", plan.links.election_timeout()},
            {"regions", plan.links.regions}};
  json["bits_per_second"] = plan.links.bits_per_second;
  json["leader_region"] = plan.leader ? plan.links.region_of(*plan.leader) : "";
  json["client"]["users"] = workload.users_on(plan);
  json["client"]["staleness_us"] = workload.client.staleness;
  json["accept"] = Json::array();
  for (const Risk risk : workload.accepted)
    json["accept"].push_back(kRisks[std::to_underlying(risk)]);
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

std::string report_json(const RunRecord& record, const Figures& figures) {
  const PlanOptions& plan = record.plan;
  Json events = Json::array();
  for (const Event& event : record.events) {
    events.push_back({{"at_us", event.at}, {"who", event.who}, {"text", event.text}});
  }
  const Json json{{"v", 1},
                  {"kind", "compare"},
                  {"version", record.version},
                  {"verdict", to_text(figures.verdict)},
                  {"exit_code", exit_code(figures.verdict)},
                  {"repeat", plan.command},
                  {"plan",
                   {{"seed", plan.seed},
                    {"nodes", plan.nodes},
                    {"keys", plan.keys},
                    {"keys_drawn", plan.zipf ? "zipf" : "uniform"},
                    {"writes_per_second_per_node", plan.writes_per_second},
                    {"reads_per_second_per_node", 2 * plan.writes_per_second},
                    {"cut_at_us", plan.cut_at},
                    {"heal_at_us", plan.heal_at},
                    {"load_end_us", plan.load_end},
                    {"cut", cut_text(plan.sides)},
                    {"fault", to_text(plan.fault)},
                    {"leader", plan.leader ? node_name(*plan.leader) : ""},
                    {"type", to_text(plan.type)},
                    {"initial_value", initial_stock(plan)},
                    {"skew", plan.zipf ? plan.skew : 0.0},
                    {"rtt_us", plan.links.rtt},
                    {"bits_per_second", plan.links.bits_per_second},
                    {"durability", capstan::to_text(plan.durability)}}},
                  {"warnings", figures.warnings},
                  {"cut_was_real", to_text(figures.cut_was_real)},
                  {"cp", mode_json(record.cp, figures.cp, plan)},
                  {plan.against_etcd ? "etcd" : "ap", mode_json(record.ap, figures.ap, plan)},
                  {"events", std::move(events)}};
  return json.dump(1, ' ', false, Json::error_handler_t::replace) + '\n';
}

std::string workload_json(const WorkloadReport& report) {
  Json json{{"v", 1},
            {"kind", "workload"},
            {"workload", report.workload.name},
            {"verdict", to_text(report.verdict())},
            {"command", report.plan.command},
            {"version", node::kVersion},
            {"machine", report.machine},
            {"plan", workload_plan_json(report.workload, report.plan)}};
  const Decision decision = decide(report);
  json["seeds"] = report.seeds();
  json["decision"] = {
      {"column", decision.choice != nullptr ? Json(decision.choice->deployment.key()) : Json()},
      {"within_spread", Json::array()},
      {"text", decision.text},
      {"commands", decision.commands}};
  add_reasons(decision, json["decision"]);
  for (const WorkloadFigures* f : decision.ties)
    json["decision"]["within_spread"].push_back(f->deployment.key());
  for (const WorkloadFigures& f : report.columns) {
    json["columns"].push_back(f.deployment.key());
    json[f.deployment.key()] = deployment_json(f);
    json[f.deployment.key()]["search"] = search_json(report, f);
  }
  return json.dump(1, ' ', false, Json::error_handler_t::replace) + '\n';
}

std::string replayed_trials_json(const std::vector<ReplayedTrial>& trials) {
  Json json{{"v", 1}, {"kind", "trial"}};
  for (const auto& [deployment, result, story] : trials) {
    json["columns"].push_back(deployment.key());
    json[deployment.key()] = trial_json(result, story);
  }
  return json.dump(1, ' ', false, Json::error_handler_t::replace) + '\n';
}

std::string operations_jsonl(const WorkloadRun& run) {
  std::string text;
  for (const ExecutedOperation& op : run.operations) {
    Json line{{"op", op.name},
              {"key", op.key},
              {"node", node_name(op.node)},
              {"start_us", op.start},
              {"end_us", op.end},
              {"result", kCompletions[static_cast<std::size_t>(op.completion)]}};
    line["user"] = op.client + 1;
    if (op.queued > 0) line["queued_us"] = op.queued;
    if (op.reason != Reason::kNone) line["reason"] = capstan::to_text(op.reason);
    if (op.planned.count > 0) line["count"] = op.planned.count;
    if (op.planned.action == WorkloadAction::kScan) line["rows"] = op.rows;
    if (!op.id.empty()) line["id"] = op.id;
    if (op.retries > 0) line["retries"] = op.retries;
    if (op.served_by != op.node) line["served_by"] = node_name(op.served_by);
    if (!op.transcript.empty()) line["transcript"] = op.transcript;
    text += line.dump(-1, ' ', false, Json::error_handler_t::replace) + '\n';
  }
  for (const auto& [key, content] : run.final_state) {
    Json line{{"op", "final"}, {"key", key}, {"number", content.number}, {"ids", Json::array()}};
    for (const std::string& value : content.values) line["ids"].push_back(write_id_in(value));
    text += line.dump(-1, ' ', false, Json::error_handler_t::replace) + '\n';
  }
  return text;
}

}  // namespace capstan::lab
