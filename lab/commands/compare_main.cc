#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <map>

#include "cli/subcommand.h"
#include "core/util/trace.h"
#include "lab/check/last_reads.h"
#include "lab/commands/compare_archive.h"
#include "lab/commands/compare_program.h"
#include "lab/commands/compare_search.h"
#include "lab/commands/compare_settings.h"
#include "lab/commands/comparison.h"
#include "lab/report/report.h"
#include "lab/report/scorecard.h"
#include "lab/run/child_process.h"
#include "lab/run/hosts.h"
#include "node/config/options.h"
#include "node/config/output.h"

namespace capstan::lab {
namespace {

void print(std::FILE* stream, const std::string& text) { node::write_text(stream, text); }

// The contents of the output files, by extension.
using OutputFiles = std::map<std::string, std::string>;

// Empty when it worked, else a sentence.
std::string write_reports(const CompareSettings& settings, const OutputFiles& files) {
  std::error_code error;
  std::filesystem::create_directories(settings.out, error);
  if (error) return "cannot create directory " + settings.out + ": " + error.message();
  const Status kept = keep_other_reports({settings.stem, settings.short_stem}, files.at(".json"));
  if (!kept) return kept.error().context;
  for (const auto& [extension, text] : files) {
    if (!write_file(settings.stem + extension, text))
      return "cannot write " + settings.stem + extension;
    const std::string copy = settings.short_stem + extension;
    if (settings.short_stem.empty() || settings.short_stem == settings.stem) continue;
    if (!write_file(copy, text)) return "cannot write " + copy;
  }
  return "";
}

std::string machine_text(const PlanOptions& plan) {
  if (plan.net == Network::kDeployed) return "deployed cluster";
  return plan.net == Network::kVirtual ? "simulated time" : machine_description();
}

// As this program was called, for who has it on no path: "build/capstan".
std::string own_name() {
  const std::string line = file_text("/proc/self/cmdline");
  const std::string name = line.substr(0, line.find('\0'));
  std::error_code error;
  const std::string from_here = std::filesystem::proximate(name, error).string();
  if (!name.contains('/')) return "capstan";
  return from_here.starts_with("..") ? name : from_here;
}

std::string where_to_look(const CompareSettings& settings) {
  const std::string& again = settings.experiments.front().plan.command;
  return "report   " + settings.stem + ".html\ndata     " + settings.stem + ".json\nrepeat   " +
         own_name() + again.substr(again.find(' ')) + "\nnext     " + own_name() +
         " demo    (try both modes at an interactive prompt)\n";
}

struct CompareOutput {
  Verdict verdict = Verdict::kYes;
  std::string text = {};
  OutputFiles files = {};
  std::string summary = {};  // the last lines of the terminal report
};
using CompareAttempt = std::expected<CompareOutput, RunFailure>;

// Progress goes to `story` unless it is null.
ComparisonResult record_comparison(const PlanOptions& plan, std::FILE* story) {
  ComparisonOptions options{.plan = plan};
  if (story != nullptr) {
    options.run.on_start = [story](const std::string& url) {
      print(story, "dashboard  " + url + "\n\n");
    };
    options.run.on_event = [story](const Event& event) { print(story, event_line(event)); };
    options.pictures = plan.net == Network::kLoopback && !plan.against_etcd;
  }
  ComparisonResult result = run_comparison(options);
  if (result) result->machine = machine_text(plan);
  return result;
}

// Runs the deployments in turn. `story` and `histories` may be null.
std::expected<WorkloadReport, RunFailure> record_deployments(const CompareSettings& settings,
                                                             const Experiment& experiment,
                                                             std::FILE* story,
                                                             OutputFiles* histories) {
  WorkloadReport report{*experiment.workload, experiment.plan, machine_text(experiment.plan)};
  const RunOptions options{.deployed = settings.deployed,
                           .reads_final_state = histories != nullptr};
  for (const Deployment& deployment : settings.deployments) {
    if (story != nullptr) print(story, "running    " + deployment.label() + '\n');
    WorkloadFigures& column = report.columns.emplace_back();
    PlanOptions plan = report.plan;
    for (std::uint32_t i = 0; i < (settings.sweep ? 1 : settings.seeds); ++i, ++plan.seed) {
      auto runs = run_workload(report.workload, plan, {deployment}, options);
      if (!runs && !runs.error().interrupted)
        runs.error().message.insert(0, deployment.label() + ": ");
      if (!runs) return std::unexpected(runs.error());
      WorkloadRun& run = runs->front();
      column.add(report.workload, plan, run);
      if (histories == nullptr) continue;
      const std::string infix =
          '.' + deployment.key() + (i == 0 ? "" : ".seed" + std::to_string(plan.seed));
      histories->emplace(infix + ".operations.jsonl", operations_jsonl(run));
      add_last_reads(run.history, run.final_reads);
      histories->emplace(infix + ".jsonl",
                         to_jsonl(run.history, to_text(deployment.recorded_level())));
    }
    const auto name = &InvariantResult::dataset;
    if (!std::ranges::equal(column.invariants, report.columns.front().invariants, {}, name, name)) {
      return std::unexpected(RunFailure{
          .message = report.workload.script_path + ": every level must have the same invariants",
          .is_usage_error = true});
    }
  }
  if (!report.workload.faults.empty() &&
      std::ranges::none_of(report.columns, &WorkloadFigures::shows_fault)) {
    report.columns.front().warnings.emplace_back(
        "No fault had a visible effect. mtu-hole needs large values, and slow-disk needs synced "
        "writes.");
  }
  return report;
}

CompareAttempt compare_builtin_load(const CompareSettings& settings, std::FILE* story) {
  const PlanOptions& plan = settings.experiments.front().plan;
  const std::string nodes = std::to_string(plan.nodes);
  const std::uint32_t processes = (plan.mixed ? 1 : 2) * plan.nodes;
  const Micros seconds = plan.load_end / kSecond + (plan.load_end > 10 * kSecond ? 6 : 2);
  const std::string how =
      plan.net == Network::kVirtual
          ? "simulated time"
          : std::to_string(processes) + " processes, about " + std::to_string(seconds) + " s";
  const std::string who =
      plan.mixed ? nodes + " nodes with CP and AP keyspaces"
                 : nodes + " CP + " + nodes + (plan.against_etcd ? " etcd" : " AP") + " nodes";
  print(story, "compare    " + who + ", seed " + std::to_string(plan.seed) + ", " + how + '\n');
  if (plan.links.is_simulated()) print(story, "network    " + links_text(plan.links) + '\n');
  const auto record = record_comparison(plan, story);
  if (!record) return std::unexpected(record.error());
  const Figures figures = figures_of(*record);
  CompareOutput output{
      figures.verdict,
      scorecard(*record, figures),
      {{".json", report_json(*record, figures)}, {".html", report_html(*record, figures)}}};
  if (!settings.history) return output;
  for (const WorkloadRun* run : {&record->cp, &record->ap}) {
    History history = run->history;
    add_last_reads(history, run->replicas.finals);
    output.files[run == &record->cp ? ".cp.jsonl" : ".ap.jsonl"] =
        to_jsonl(history, to_text(run->deployment.level));
  }
  return output;
}

CompareAttempt compare_workload(const CompareSettings& settings, std::FILE* story) {
  const Experiment& experiment = settings.experiments.front();
  const auto& [plan, workload] = experiment;
  print(story, "compare    " + workload->name + ", seed " + std::to_string(plan.seed) + ", " +
                   machine_text(plan) + '\n');
  std::vector<std::string> lines = workload_setup(*workload, plan);
  if (!workload->description.empty()) lines.insert(lines.begin(), workload->description);
  for (const std::string& line : lines) print(story, "           " + line + '\n');
  OutputFiles files;
  auto report =
      record_deployments(settings, experiment, story, settings.history ? &files : nullptr);
  if (!report) return std::unexpected(report.error());
  if (const auto failure = search_levels(settings, *report, story))
    return std::unexpected(*failure);
  files[".json"] = workload_json(*report);
  files[".html"] = workload_html(*report);
  return CompareOutput{report->verdict(), workload_text(*report), std::move(files),
                       workload_summary(*report)};
}

CompareAttempt compare_sweep(const CompareSettings& settings, std::FILE* story) {
  const Sweep& sweep = *settings.sweep;
  const PlanOptions& first = settings.experiments.front().plan;
  SweepReport results(sweep, first, settings.seeds, machine_text(first));
  print(story, "compare    " + std::to_string(sweep.values.size() * settings.seeds) + " runs, " +
                   machine_text(first) + '\n');
  for (std::size_t point = 0; point < sweep.values.size(); ++point) {
    Experiment experiment = settings.experiments[point];
    for (std::uint32_t i = 0; i < settings.seeds; ++i, ++experiment.plan.seed) {
      print(story, "running    " + std::string(sweep.axis.name) + '=' + sweep.value_text(point) +
                       ", seed " + std::to_string(experiment.plan.seed) + '\n');
      if (experiment.workload) {
        const auto report = record_deployments(settings, experiment, nullptr, nullptr);
        if (!report) return std::unexpected(report.error());
        results.add(point, *report);
      } else {
        const auto record = record_comparison(experiment.plan, nullptr);
        if (!record) return std::unexpected(record.error());
        results.add(point, *record, figures_of(*record));
      }
    }
  }
  return CompareOutput{
      results.verdict(), results.text(), {{".json", results.json()}, {".html", results.html()}}};
}

int compare_command(const node::Invocation& call, const node::Parsed& flags) {
  if (names_program(call, flags)) return compare_program(call, flags, write_reports);
  const auto settings = compare_settings(flags);
  if (!settings) return call.fail(settings.error().sentence);
  const Experiment& first = settings->experiments.front();
  if (first.plan.net == Network::kNetns) {
    if (const Status there = Hosts::move_in(); !there) {
      return call.fail(there.error().context, node::kExitNotAllowed);
    }
  }
  std::FILE* story = settings->json ? stderr : stdout;
  // Simulated nodes would log to this process's stderr.
  if (first.plan.net == Network::kVirtual) set_trace_level(Level::kOff);
  if (settings->replay) return replay_trial(call, *settings, *settings->replay);
  const CompareAttempt output = settings->sweep  ? compare_sweep(*settings, story)
                                : first.workload ? compare_workload(*settings, story)
                                                 : compare_builtin_load(*settings, story);
  if (!output && output.error().interrupted) {
    const std::string& left = output.error().message;
    print(stderr, first.plan.net != Network::kDeployed
                      ? "interrupted; all nodes were stopped\n"
                      : "interrupted; " +
                            (left.empty() ? "the temporary keyspace was removed" : left) + '\n');
    return node::kExitInterrupted;
  }
  if (!output && output.error().is_usage_error) return call.fail(output.error().message);
  if (!output) return call.fail("could not run: " + output.error().message, node::kExitUnknown);
  const std::string failure = write_reports(*settings, output->files);
  if (settings->json) {
    print(stdout, output->files.at(".json"));
  } else {
    print(stdout, '\n' + output->text + '\n');
    if (failure.empty()) print(stdout, where_to_look(*settings));
    print(stdout, output->summary);
  }
  if (!failure.empty()) print(stderr, failure + '\n');
  return exit_code(output->verdict);
}

}  // namespace

extern const node::Subcommand kCompareCommand = {
    .name = "compare",
    .group = "Start",
    .summary = "compare both modes under the same fault",
    .options = compare_options(),
    .run = compare_command,
    .help = R"(capstan compare [FLAGS] [-- COMMAND...]

Runs one workload on a CP and an AP cluster through a fault, checks the
histories and writes reports. --levels and --sweep default to simulated time.

  capstan compare --nodes 5 --cut n1,n2/n3,n4/n5
  capstan compare --scenario kill --type counter
  capstan compare --workload cart --levels all
  capstan compare --scenario none --sweep rtt=0ms,40ms,80ms

COMMAND is your own program or test suite. It runs on real nodes at each level,
with replication lag, a partition, a heal, moved connections and a killed node.
It finds them in REDIS_URL, ETCD_ENDPOINTS or CAPSTAN_ENDPOINTS, and must exit
with 0. A suite that writes JUnit XML gets a level for each test.

  capstan compare -- pytest tests/
  capstan compare --program-junit results/ -- npm test
  capstan compare --program-port 6379 -- ./check.sh

Exit code: 0 all checks passed, 1 a check failed, 5 undecided.
)"};

}  // namespace capstan::lab
