// SCAN cursor, or SSCAN, HSCAN, ZSCAN key cursor; then [MATCH pattern] [COUNT count] [TYPE type].
// In the order of the names, so that one that is there all the time is told once.
#pragma once

#include <expected>
#include <string>

#include "net/resp/resp_database.h"
#include "net/service/resp_cursors.h"

namespace capstan::net {

// `within`: the type of the collection, '\0' for the keys. The cursors outlive the answer.
// `has_positions` selects the cursors of cluster version 5 (datatypes/scan_commands.h).
Planned plan_scan(const RespArgs& args, char within, RespCursors& cursors, Database database,
                  bool has_positions);

}  // namespace capstan::net
