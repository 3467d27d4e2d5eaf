// Describes the counterexample search: what broke a level, and what the trials exercised.
#pragma once

#include <string>
#include <vector>

#include "lab/report/report_page.h"
#include "lab/report/trial_story.h"
#include "lab/report/workload_figures.h"

namespace capstan::lab {

std::vector<StoryStep> counterexample_story(const WorkloadFigures& column);
// "violates "no double booking": seat/4 was sold twice"
std::string trial_conclusion(const TrialRecord& result);

// These require a column with a counterexample.
std::string replay_command(const WorkloadReport& report, const WorkloadFigures& column);
std::string counterexample_text(const WorkloadReport& report, const WorkloadFigures& column);
std::string counterexample_html(const WorkloadReport& report, const WorkloadFigures& column);

// One line about a level that is broken or served too little.
std::string rejection_reason(const WorkloadFigures& column);
// It is empty if the search reached every limit that it found.
std::string unreached_warning(const Coverage& coverage);
std::string gap_warning(const Workload& workload, const EvidenceGap& gap);
// "all 312 orders of two operations with up to one fault"
std::string orders_phrase(const OrderCoverage& orders);
// It is empty unless the search gave two operations the same result of an unlikely draw.
std::string forced_draws_note(const Counterexample& found);
// "a lost disk"
std::string risk_phrase(Risk risk);
std::string missing_guarantees(const Deployment& deployment);
// Rows of a label and sentences. The column has a search.
std::vector<std::vector<std::string>> tested_rows(const WorkloadReport& report,
                                                  const WorkloadFigures& column);
ReportTable race_table(const Coverage& coverage);

}  // namespace capstan::lab
