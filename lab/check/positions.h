// Checks that apply to every data type, because they compare positions instead of values.
//
// Operation::seen is the state in which an operation ran, and Operation::wrote is its own write:
//
//   CP   log=17            a revision
//   AP   n1:1=17 n2:1=4    a version vector, or one dot
//
// The nodes report these positions. The checks therefore verify replication, but not that a reply
// has the value of its position. They skip the operations without a position.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "lab/check/history.h"
#include "lab/check/last_reads.h"

namespace capstan::lab {

using Position = std::map<std::string_view, std::uint64_t>;  // by writer
inline constexpr std::string_view kLogWriter = "log";

// The result points into `text`. nullopt: it is malformed.
std::optional<Position> parse_position(std::string_view text);
bool includes_write(const Position& seen, const Operation& write);

// For each read, a write to its keys that it missed although the write was acknowledged before the
// read began. All other entries are null.
std::vector<const Operation*> find_missed_writes(const History& history);

Judged judge_no_stale_read(const History& history);
// CP: an operation sees at least the revision of each operation that ended before it began.
Judged judge_log_order(const History& history);
// AP: a client keeps seeing each acknowledged write that it has made or seen. An operation that
// sees a write also sees the causal dependencies of that write.
Judged judge_causal_positions(const History& history);

}  // namespace capstan::lab
