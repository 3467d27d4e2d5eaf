// Turns a Redis stream into the commands that rebuild its entries, counters, consumer groups,
// consumers and pending entries.
//
// XCLAIM makes only existing entries pending. A pending entry that was deleted is therefore added
// as a placeholder, claimed and removed again. IDs must ascend, so the entries and the pending
// lists are merged in one pass. It holds one page of each.
//
// From Redis 8.8 on, a pending entry can lack a consumer. Only XNACK creates that state.
#pragma once

#include <span>
#include <string>

#include "cli/copy_value.h"

namespace capstan::node::redis_copy {

// See rebuild(). Each list of entries gets its own copy of `pager`.
Status rebuild_stream(Reader& reader, const std::string& key, const Pager& pager, bool counters,
                      const CommandSink& sink);

// The arguments of such a command that do not depend on the time.
std::span<const std::string> without_idle_time(ByteView name,
                                               std::span<const std::string> arguments);

}  // namespace capstan::node::redis_copy
