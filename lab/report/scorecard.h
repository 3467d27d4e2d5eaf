// The scorecard: a comparison's figures as text for people, at most 81 columns, plain ASCII.
#pragma once

#include <string>

#include "lab/report/figures.h"
#include "lab/report/report_page.h"
#include "lab/run/run_record.h"

namespace capstan::lab {

// "   3.0 s  CUT    n1 | n2 n3"
std::string event_line(const Event& event);

// The table's content, for text and page alike.
ReportTable score_table(const RunRecord& record, const Figures& figures);
// "Same load, same seed, same cut: n1 | n2 n3 for 8.0 s"
std::string score_title(const RunRecord& record);

// The table with its checks, and the sentences under it. A broken promise is told with its evidence
// and the command that repeats the run, and nothing celebratory.
std::string scorecard(const RunRecord& record, const Figures& figures);

// The sentences alone: what each choice cost in this run.
std::string verdict_sentences(const RunRecord& record, const Figures& figures);

// What went wrong, with evidence; empty when every check holds.
std::string broken_promises(const RunRecord& record, const Figures& figures);

}  // namespace capstan::lab
