// Answers which level an application needs: the fastest one that kept every invariant.
//
// Invariant: the choice passed its checks, supports every operation, and served reads and writes.
// A level that serves nothing violates nothing.
#pragma once

#include <string>
#include <vector>

#include "lab/report/workload_figures.h"

namespace capstan::lab {

struct Decision {
  const WorkloadFigures* choice = nullptr;        // null: no level qualified
  std::vector<const WorkloadFigures*> ties = {};  // qualified, and as fast within the spread
  std::string text = {};
  std::vector<std::string> commands = {};  // for a new cluster, and for a running one
};
// The result points into `report`.
Decision decide(const WorkloadReport& report);

}  // namespace capstan::lab
