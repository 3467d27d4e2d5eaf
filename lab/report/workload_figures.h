// The results of one workload run, computed only from its record.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "lab/report/figures.h"
#include "lab/run/workload_invariants.h"

namespace capstan::lab {

struct CompletionCounts {
  std::uint64_t attempted = 0;
  std::uint64_t ok_local = 0;  // of the acknowledged
  std::array<std::uint64_t, std::size(kCompletions)> by_completion = {};

  std::uint64_t of(Completion completion) const {
    return by_completion[static_cast<std::size_t>(completion)];
  }
  std::uint64_t refusals() const { return of(Completion::kRefused) + of(Completion::kNoRights); }
};

struct WorkloadPhase {
  ReadWriteLatency latency = {};
  std::vector<ReadWriteLatency> nodes = {};
  Visibility visibility = {};  // of the keys that are stored as registers
};

struct InvariantResult {
  Invariant invariant = {};
  std::string dataset = {};
  Violations violations = {};
};

inline constexpr std::size_t kWorkloadTimelineSteps = 40;

struct WorkloadFigures {
  Deployment deployment = Deployment::kCp;
  std::vector<InvariantResult> invariants = {};
  std::uint64_t lost_updates = 0;  // in all datasets
  CompletionCounts writes = {}, reads = {};
  StaleReads stale = {};       // single-key reads in the datasets of type register
  WorkloadPhase healthy = {};  // operations that ended before the first fault
  WorkloadPhase faulted = {};  // operations that started during a fault
  // Acknowledged or declined operations, by their end, in equal steps of the duration.
  std::array<std::uint64_t, kWorkloadTimelineSteps> served = {};
  std::vector<FaultWindow> faults = {};
  // Whether the deployment kept its guarantees. LWW guarantees no invariant.
  Verdict verdict = Verdict::kYes;
  std::vector<std::string> problems = {};  // the reasons for any other verdict
  std::vector<std::string> warnings = {};

  // Whether requests failed, or were delayed during a fault.
  bool shows_fault() const;
};

std::string deployment_label(Deployment deployment);  // "AP LWW"
std::string deployment_key(Deployment deployment);    // "ap_lww"

WorkloadFigures workload_figures(const Workload& workload, const PlanOptions& plan,
                                 const WorkloadRun& run);

}  // namespace capstan::lab
