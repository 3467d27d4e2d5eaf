// Everything one comparison recorded, before anything is judged: plain data, filled by the running
// lab, or by hand in a test. All times count from the start of the load.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/util/time.h"
#include "core/util/types.h"
#include "lab/check/convergence.h"
#include "lab/check/history.h"
#include "lab/run/plan.h"

namespace capstan::lab {

// A line of the story, said when it happened.
struct Event {
  Micros at = 0;
  std::string who{};  // "load", "CUT", "HEAL", "CP", "AP"
  std::string text{};
};

// How far the nodes' states were apart: keys that did not have the same value on all nodes. In CP
// the nodes' own states are compared, which clients do not get to see unless they ask for them.
struct DivergenceSample {
  Micros at = 0;
  std::uint64_t keys = 0;
};

// One injected fault. All nodes had confirmed it by `from`, and its heal was ordered at `to`.
struct FaultWindow {
  Fault fault = Fault::kCut;
  Sides sides = {};  // the fault hits the first side
  Micros from = 0, to = 0;
  bool contains(Micros time) const { return time >= from && time < to; }
};

// One cluster of the two.
struct ModeRun {
  Mode mode = Mode::kCp;
  History history{};

  // Every node had confirmed the cut by cut_at; the heal was ordered at heal_at.
  Micros cut_at = 0;
  Micros heal_at = 0;
  Micros load_end = 0;
  // A timeline of faults, in time order. If it is empty, the run has the plan's single fault from
  // cut_at to heal_at, or no fault if those are equal. Read it through fault_windows().
  std::vector<FaultWindow> faults = {};
  Micros round_trip = 0;                // the longest configured round trip between two nodes
  // For each planned operation, how long after its planned time the load generator sent it.
  std::vector<Micros> send_delays = {};

  std::vector<DivergenceSample> divergence{};
  // Just before the heal every key was read at every node, as clients read: keys for which two
  // nodes answered with two values.
  std::uint64_t keys_with_two_values = 0;
  // From the heal until every node held everything written before it; -1: not within the wait.
  Micros equal_after = -1;
  // What the nodes sent each other about what was missing, from the heal until they were equal.
  std::int64_t reconcile_bytes = -1;  // -1: not counted

  std::vector<FinalState> finals{};   // one a node, after the last write was answered and settled
  std::vector<Conflict> conflicts{};  // AP: the conflict logs of all nodes, one after the other
  std::string leader_at_cut{};        // CP; empty: none known
  std::string durability{};
  std::vector<std::string> problems{};  // a node died, a sample failed: sentences
};

// The faults of a run, in time order. Empty for a run without a fault.
inline std::vector<FaultWindow> fault_windows(const ModeRun& run, const PlanOptions& plan) {
  if (!run.faults.empty()) return run.faults;
  if (plan.fault == Fault::kNone || run.heal_at <= run.cut_at) return {};
  return {{.fault = plan.fault, .sides = plan.sides, .from = run.cut_at, .to = run.heal_at}};
}

struct RunFailure {
  bool interrupted = false;
  std::string message = {};
  bool is_usage_error = false;  // of the flags or the script
};

struct RunRecord {
  PlanOptions plan{};
  // What `ap` is called: it holds etcd's run in a comparison against that.
  std::string other() const { return plan.against_etcd ? "etcd" : "AP"; }
  std::string name_of(const ModeRun& run) const { return &run == &cp ? "CP" : other(); }
  std::string version{};
  std::string machine{};  // for people: cores, system
  ModeRun cp{.mode = Mode::kCp};
  ModeRun ap{.mode = Mode::kAp};
  std::vector<Event> events{};
  // What the dashboard showed, one JSON object a moment (lab/report/replay.h); in order.
  std::vector<std::string> pictures{};
};

}  // namespace capstan::lab
