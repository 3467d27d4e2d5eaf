// Keeps the report of another experiment before `capstan compare` reuses its name.
//
// The command that repeats a run identifies its experiment. A report is STEM.json with the page,
// the histories and the log of the same stem. Its copy is STEM-earlierN, with the lowest free N.
//
// Invariant: after success, every file of another experiment under `stems` has an identical copy
// under another stem. No file is changed or removed.
#pragma once

#include <string>
#include <vector>

#include "core/util/result.h"

namespace capstan::lab {

// `stems` are paths in one directory, without an extension. Empty ones are skipped. `json` is the
// new report. Each copy is announced on stderr.
Status keep_other_reports(const std::vector<std::string>& stems, const std::string& json);

}  // namespace capstan::lab
