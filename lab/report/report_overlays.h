// The charts of a comparison that show both systems on the same axes. They accept a run with any
// number of faults, and charts over time shade each fault.
#pragma once

#include <vector>

#include "lab/report/figures.h"
#include "lab/report/line_chart.h"
#include "lab/run/run_record.h"

namespace capstan::lab {

// The faults of a run in seconds, labelled like "partition: n1 | n2 n3".
std::vector<ShadedInterval> fault_shading(const WorkloadRun& run);

// Rates over time, summed over the nodes.
LineChart write_rate_overlay(const RunRecord& record, const Figures& figures);
LineChart read_rate_overlay(const RunRecord& record, const Figures& figures);
LineChart stale_rate_overlay(const RunRecord& record, const Figures& figures);

// Latency by percentile. The healthy phase and the faults are separate lines.
LineChart write_latency_overlay(const RunRecord& record, const Figures& figures);
LineChart read_latency_overlay(const RunRecord& record, const Figures& figures);

// The probability of a stale read against the time since the write.
LineChart visibility_overlay(const RunRecord& record, const Figures& figures);

// Keys that differ between replicas over time.
LineChart divergence_overlay(const RunRecord& record);

}  // namespace capstan::lab
