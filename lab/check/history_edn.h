// Parsers for the two text forms in which Jepsen writes events. Debian has no EDN library for C++.
#pragma once

#include <string_view>

#include "lab/check/history_record.h"

namespace capstan::lab {

// Parses a sequence of EDN maps, which may be enclosed in one vector or list. Tags are dropped.
Status parse_edn_records(std::string_view text, const RecordSink& sink);

// Parses lines that contain `PROCESS :TYPE :F VALUE`, as in history.txt and jepsen.log, into maps
// with the fields process, type, f and value. Other log lines are skipped.
Status parse_log_records(std::string_view text, const RecordSink& sink);

}  // namespace capstan::lab
