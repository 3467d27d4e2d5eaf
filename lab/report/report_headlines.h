// The five figures on the first screen of a comparison's report.
#pragma once

#include <vector>

#include "lab/report/figures.h"
#include "lab/report/report_page.h"
#include "lab/run/run_record.h"

namespace capstan::lab {

// A run with faults leads with availability, and a run without them leads with latency.
std::vector<Headline> compare_headlines(const RunRecord& record, const Figures& figures);

}  // namespace capstan::lab
