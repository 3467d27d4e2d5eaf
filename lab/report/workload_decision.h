// Answers which level an application needs: the fastest one that kept every invariant, in
// the measured runs and in the counterexample search.
//
// Invariant: the choice passed its checks, supports every operation, and served reads and writes.
// A level that serves nothing violates nothing. If the report has a search, every operation ran in
// a complete search of the choice. No command deploys a key prefix that has a gap in its evidence.
#pragma once

#include <string>
#include <vector>

#include "lab/report/workload_figures.h"
#include "lab/report/workload_keyspaces.h"

namespace capstan::lab {

struct Decision {
  const WorkloadFigures* choice = nullptr;  // null: no level qualified
  // The level of the commands: the choice, or a stronger one that was as fast and as available.
  const WorkloadFigures* advised = nullptr;
  std::vector<const WorkloadFigures*> ties = {};  // not broken, and as fast within the spread
  std::string text = {};
  std::vector<std::string> commands = {};  // for a new cluster, and for a running one
  std::vector<EvidenceGap> gaps = {};      // with any, no command is for a new cluster
  std::vector<KeyspaceAdvice> keyspaces = {};
  // The levels that are cheaper than the choice, or all broken ones without it. The cheapest first.
  std::vector<const WorkloadFigures*> rejected = {};
  const WorkloadFigures* tested = nullptr;   // passed a complete search, perhaps with a gap
  const WorkloadFigures* example = nullptr;  // has the most instructive counterexample
  bool has_application_bug = false;
  std::vector<std::string> warnings = {};  // that limit the choice
};

// The indexes of the columns, the cheapest first. Mean latencies within 5 % and 0.1 ms count as
// equal. Among equals, a CP level is first unless an AP level served more operations. No level
// precedes a weaker one of its own mode, because the answer names what the application needs.
std::vector<std::size_t> cheapest_first(const WorkloadReport& report);
// Why no search could give these runs an answer. It is empty if one could.
std::string obstacle_to_answer(const WorkloadReport& report);

// The result points into `report`.
Decision decide(const WorkloadReport& report);

}  // namespace capstan::lab
