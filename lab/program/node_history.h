// Reads the requests that the nodes recorded (node/server/request_history.h).
//
// Invariant: at most one request of the result has written any position.
#pragma once

#include <string>
#include <vector>

#include "lab/program/trial.h"

namespace capstan::lab {

// Keeps the requests that arrived from `origin` to `end` on the wall clock. Their times count from
// `origin`. The nodes must have stopped.
Result<RecordedHistory> read_node_histories(const std::vector<std::string>& data_directories,
                                            Micros origin, Micros end,
                                            std::optional<std::uint32_t> killed);

}  // namespace capstan::lab
