// The commands that give the keys of a workload its level in a running cluster.
//
// Invariant: the prefixes of one KeyPrefixes group end up in one keyspace.
#pragma once

#include <string>
#include <vector>

#include "lab/report/workload_figures.h"

namespace capstan::lab {

struct KeyspaceAdvice {
  std::string prefix = {};
  std::vector<std::string> holds = {};  // the prefixes of the workload
  bool needs_renaming = false;          // they have no common prefix
  std::string command = {}, note = {};
};
// `column` supplies the prefixes.
std::vector<KeyspaceAdvice> advise_keyspaces(const Workload& workload,
                                             const WorkloadFigures& column,
                                             const Deployment& level);

}  // namespace capstan::lab
