// The charts of a workload report.
#pragma once

#include <string>

#include "lab/report/report_page.h"
#include "lab/report/workload_figures.h"

namespace capstan::lab {

SeriesColor deployment_color(const Deployment& deployment);
std::string timed_fault_text(const TimedFault& fault, const PlanOptions& plan);

LineChart served_operations_chart(const WorkloadReport& report);
LineChart visibility_chart(const WorkloadFigures& column);
// Merges neighbouring buckets with equal probability.
ReportTable visibility_table(const WorkloadFigures& column);
// The operations behind one violation, on a timeline per node and in a table.
std::string violation_html(const WorkloadReport& report, const Violations& violations);

}  // namespace capstan::lab
