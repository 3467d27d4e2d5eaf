// Turns a Redis stream into the commands that rebuild its entries, counters, consumer groups,
// consumers and pending entries.
//
// XCLAIM makes only existing entries pending. A pending entry that was deleted is therefore added
// as a placeholder, claimed and removed again. IDs must ascend, so the entries and the pending
// lists are merged in one pass. It holds one page of each.
#pragma once

#include <span>
#include <string>

#include "cli/copy_value.h"

namespace capstan::node::redis_copy {

// See rebuild().
Status rebuild_stream(Connection& connection, const std::string& key, bool counters,
                      const CommandSink& sink);

// The arguments of such a command that do not depend on the time.
std::span<const std::string> without_idle_time(ByteView name,
                                               std::span<const std::string> arguments);

}  // namespace capstan::node::redis_copy
