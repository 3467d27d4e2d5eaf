// The figures of a run: what the scorecard, the JSON and the report show, computed from the record
// and from nothing else.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "lab/check/accounts.h"
#include "lab/check/convergence.h"
#include "lab/check/last_reads.h"
#include "lab/check/linearizable.h"
#include "lab/run/latency.h"
#include "lab/run/run_record.h"
#include "lab/run/visibility.h"

namespace capstan::lab {

// What one side of the cut was asked and answered while the cut lasted: operations begun between
// "all nodes confirmed the cut" and "the heal was ordered".
struct SideFigures {
  Side nodes{};
  bool majority = false;
  std::uint64_t writes = 0, accepted = 0, refused = 0, unknown = 0;
  std::uint64_t sold_out =
      0;  // of the refused: bounded numbers of which nothing was sure to be left
  std::uint64_t reads = 0, reads_answered = 0, reads_refused = 0;
  // Acknowledged after the heal by a node that had stopped acknowledging such requests. These count
  // as neither accepted nor answered.
  std::uint64_t writes_late = 0, reads_late = 0;
  Micros refusal_p99 = -1;     // from request to refusal; -1: none refused
  Micros unknown_max = -1;     // from request to the answer "unknown"; -1: none
  Micros longest_silence = 0;  // without any accepted write
  Micros longest_wait = 0;     // of an acknowledged write, for its answer
};

// Latency of acknowledged operations.
struct ReadWriteLatency {
  Latency writes = {}, reads = {};
};

// The healthy part of a run (operations that ended before the first fault), or the part under
// faults (operations that started during one).
struct PhaseFigures {
  ReadWriteLatency latency = {};
  std::vector<ReadWriteLatency> nodes = {};  // by node
  SideFigures total = {};                    // all nodes together
  StaleReads stale = {};
  Visibility visibility = {};
};

struct FaultFigures {
  FaultWindow window = {};
  std::vector<SideFigures> sides = {};
  StaleReads stale = {};
};

// The operations of all nodes that ended in [at, at + kTimelineStep).
inline constexpr Micros kTimelineStep = 100 * kMillisecond;
struct TimelineStep {
  Micros at = 0;
  std::uint64_t writes_accepted = 0, reads_answered = 0, reads_stale = 0;
};

struct ModeFigures {
  Mode mode = Mode::kCp;
  std::string durability = {};
  PhaseFigures healthy = {}, faulted = {};
  std::vector<FaultFigures> faults = {};    // empty for a run without a fault
  std::vector<TimelineStep> timeline = {};  // the whole steps before the end of the load
  std::vector<SideFigures> sides{};         // of the first fault, in the order of the plan
  SideFigures alone{};                      // the first of them
  SideFigures together{};                   // all others, taken together
  StaleReads stale_overall = {};
  std::uint64_t keys_with_two_values = 0;
  Micros write_p50 = 0, write_p99 = 0;  // of accepted writes, the whole run
  Micros read_p50 = 0, read_p99 = 0;
  // From the heal until every node without a majority on its side had accepted a write again; -1:
  // one never did.
  Micros correct_after = -1;
  // Longest silence of the majority's side in the second after the heal; -1: no side had one.
  Micros heal_stall = -1;
  Micros equal_after = -1;
  std::int64_t reconcile_bytes = -1;
  Accounts accounts{};
  LinearizableResult linearizable{};  // AP: judged too, but not promised
  Judged causal{};                    // only for AP mode
  ConvergenceResult convergence{};
};

struct Figures {
  ModeFigures cp, ap;
  // no: the cut separated nobody: nothing was refused in CP and no key differed in AP.
  Verdict cut_was_real = Verdict::kYes;
  // All checks that a mode promises; problems of the run itself make it unknown at best.
  Verdict verdict = Verdict::kYes;
  // Sentences that say why timings may mislead. They do not change the verdict.
  std::vector<std::string> warnings = {};
};

// The figures that need no checker. `stale` marks the stale reads of the history.
ModeFigures client_figures(const WorkloadRun& run, const PlanOptions& plan,
                           const std::vector<bool>& stale);
ModeFigures mode_figures(const WorkloadRun& run, const PlanOptions& plan);
Figures figures_of(const RunRecord& record);

// kNo outweighs kUnknown, which outweighs kYes.
inline Verdict combine_verdicts(Verdict a, Verdict b) {
  return a == Verdict::kNo || b == Verdict::kYes ? a : b;
}

// 0, 1 or 5.
int exit_code(Verdict verdict);

}  // namespace capstan::lab
