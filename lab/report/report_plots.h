// The pictures of a report: pure functions of a record and its figures, CP left and AP right on the
// same scales, the cut shaded in all of them.
#pragma once

#include <string>

#include "lab/report/figures.h"
#include "lab/report/line_chart.h"
#include "lab/report/markup.h"
#include "lab/run/run_record.h"

namespace capstan::lab {

Sign sign_of(Outcome outcome);

// One lane a node: what the node answered to writes, as signs over time.
std::string lanes_plots(const RunRecord& record, const Figures& figures);

// Writes accepted per second by the first side and by all others.
std::string accepted_plots(const RunRecord& record, const Figures& figures);

// How long answers to writes took, on a logarithmic axis, refused and unknown ones as their signs.
std::string latency_plots(const RunRecord& record, const Figures& figures);

// True if the run had exactly the fault that its plan describes. The plots by side require this.
inline bool has_planned_fault(const RunRecord& record) { return record.cp.faults.size() == 1; }

// n1 cut off from n2 and n3, texts, both modes: what the exercise's diagram tells of.
bool is_usual_cut(const PlanOptions& plan);
// The exercise's decision, each box with this run's counts.
std::string exercise_diagram(const RunRecord& record, const Figures& figures);

// A vertical axis with one lane per node, and the position of a node on it.
LineAxis node_axis(std::uint32_t nodes);
inline double node_lane(std::uint32_t node) { return -static_cast<double>(node); }

}  // namespace capstan::lab
