// An outage once more, in simulated time, in one mode or the other: the same requests at the same
// nodes and moments, the same nodes out of reach of each other.
#pragma once

#include <cstdint>
#include <string>

#include "lab/check/accounts.h"
#include "lab/run/incident.h"
#include "node/admin/heal_report.h"

namespace capstan::lab {

struct WhatIfOptions {
  Mode mode = Mode::kAp;
  bool counts = false;  // every write adds 1 to a number
  std::string text() const {
    return std::string(capstan::to_text(mode)) + (counts ? ":counter" : "");
  }
};

struct WhatIf {
  WhatIfOptions options{};
  Incident::Counts counts{};
  std::uint64_t stale_reads = 0;  // of the whole time
  Accounts accounts{};  // of the acknowledged writes
  std::vector<node::HealReport> heal_reports = {};  // AP recordings: one per partition
  // From the last moment at which two nodes were apart until every node had all that was written
  // before; -1: they never were, or not within half a minute.
  Micros equal_after = -1;
  std::string failure{};  // not empty: it could not be run
};

// Cost: about a second for a minute of three nodes.
WhatIf run_what_if(const Incident& incident, WhatIfOptions options);

}  // namespace capstan::lab
