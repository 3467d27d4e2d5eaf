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
#include "lab/report/throughput.h"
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

inline bool is_healthy(const Operation& op, const std::vector<FaultWindow>& faults) {
  return faults.empty() || op.end < faults.front().from;
}

struct FaultFigures {
  FaultWindow window = {};
  std::vector<SideFigures> sides = {};
  StaleReads stale = {};
};

// The figures that every workload derives from its history in the same way.
struct HistoryFigures {
  PhaseFigures healthy = {}, faulted = {};
  StaleReads stale_overall = {};
};

// Bounds the size of the page, whatever the length of the run.
inline constexpr std::int64_t kChartPointsMax = 200;

struct ModeFigures : HistoryFigures {
  Mode mode = Mode::kCp;
  std::string durability = {};
  std::vector<FaultFigures> faults = {};  // empty for a run without a fault
  // The acknowledged operations of all nodes, by their end.
  Throughput write_rate = {}, read_rate = {}, stale_rate = {};
  std::vector<SideFigures> sides{};  // of the first fault, in the order of the plan
  SideFigures alone{};               // the first of them
  SideFigures together{};            // all others, taken together
  std::uint64_t keys_with_two_values = 0;
  ReadWriteLatency latency = {};  // of the whole run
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
  // unknown: the same, but the fault was confirmed late or no write was sent during it.
  Verdict cut_was_real = Verdict::kYes;
  // All checks that a mode promises; problems of the run itself make it unknown at best.
  Verdict verdict = Verdict::kYes;
  // Sentences that say why timings may mislead. They do not change the verdict.
  std::vector<std::string> warnings = {};
};

// `stale` marks the stale reads of the history. The longest write outages are not measured.
HistoryFigures history_figures(const History& history, const std::vector<bool>& stale,
                               const std::vector<FaultWindow>& faults, std::uint32_t nodes);
ModeFigures mode_figures(const WorkloadRun& run, const PlanOptions& plan);
Figures figures_of(const RunRecord& record);

// kNo outweighs kUnknown, which outweighs kYes.
inline Verdict combine_verdicts(Verdict a, Verdict b) {
  return a == Verdict::kNo || b == Verdict::kYes ? a : b;
}

// A check that found no answer is "undecided", because "unknown" is an outcome of a write.
inline std::string verdict_word(Verdict verdict) {
  return verdict == Verdict::kUnknown ? "undecided" : std::string(to_text(verdict));
}

// 0, 1 or 5.
int exit_code(Verdict verdict);

}  // namespace capstan::lab
