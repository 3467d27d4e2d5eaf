// The results of a workload, computed only from its records.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "lab/report/figures.h"
#include "lab/report/spread.h"
#include "lab/run/outcome_counts.h"
#include "lab/run/workload_record.h"
#include "lab/search/search.h"

namespace capstan::lab {

// An operation that the application declined is ok.
struct CompletionCounts : OutcomeCounts {
  std::uint64_t ok_local = 0;  // of the acknowledged
  std::array<std::uint64_t, std::size(kCompletions)> by_completion = {};

  std::uint64_t of(Completion completion) const {
    return by_completion[std::to_underlying(completion)];
  }
};

// The figures of one run by which levels are ranked.
struct RunSummary {
  // The mean of the served operations before the first fault, or of all if there were none.
  double latency_ms = 0;
  double unserved = 0, stale_reads = 0, lost_writes = 0, violations = 0, retries = 0;
};

// The totals of one deployment over its runs.
struct WorkloadFigures {
  Deployment deployment = {};
  std::vector<RunSummary> runs = {};
  std::vector<InvariantResult> invariants = {};
  Violations lost = {};              // writes, in all datasets
  bool lost_is_lower_bound = false;  // see lab/run/script_losses.h
  CompletionCounts writes = {}, reads = {};
  std::uint64_t retries = 0, served_elsewhere = 0;
  StaleReads stale = {};                    // by key, for every type
  StaleReads stale_registers = {};          // by value, in the datasets of type register
  PhaseFigures healthy = {}, faulted = {};  // only their latency and visibility
  Throughput served = {};                   // operations, by their end
  std::vector<FaultWindow> faults = {};     // of the first run
  Verdict guarantee = Verdict::kYes;        // of the level
  Verdict verdict = Verdict::kYes;          // also of the data types and of the runs themselves
  std::vector<std::string> problems = {};   // the reasons for any other verdict
  std::vector<std::string> warnings = {};
  std::string unsupported = {}, refused_commands = {};  // see WorkloadRun
  bool declares_writes = false;
  bool has_unplanned_outage = false;  // see outage_warning()
  KeyPrefixes prefixes = {};
  std::map<std::string, bool> measured = {};  // the names of the served operations; true: one wrote
  std::optional<SearchResult> search = {};

  void add(const Workload& workload, const PlanOptions& plan, const WorkloadRun& run);

  std::uint64_t unserved() const { return writes.not_ok() + reads.not_ok(); }
  std::uint64_t attempted() const { return writes.total() + reads.total(); }
  // The invariants, or "no lost write" if the workload has none.
  std::vector<InvariantResult> requirements() const;
  std::vector<std::string> violated() const;  // their quoted names, in the measured runs
  const Counterexample* counterexample() const {
    return search && search->counterexample ? &*search->counterexample : nullptr;
  }
  // By the measured runs or by the search.
  bool is_broken() const {
    return !unsupported.empty() || !violated().empty() || counterexample() != nullptr;
  }
  // False if the load may not have been affected by its faults.
  bool shows_fault() const;
};

struct WorkloadReport {
  Workload workload = {};
  PlanOptions plan = {};
  std::string machine = {};
  std::vector<WorkloadFigures> columns = {};  // in the order of deployments_of()
  std::string replay_command = {};            // without --levels and --replay

  Verdict verdict() const;
  std::size_t seeds() const { return columns.front().runs.size(); }
};

}  // namespace capstan::lab
