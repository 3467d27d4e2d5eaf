// Copies the selected database of the source, one page of SCAN at a time.
//
// The small values of a page are written in transactions and read back, while the next page is read
// from the source. A refused transaction is halved, because it may span keyspaces or exceed a
// limit. Every key that is large or has a problem goes to copy_key(), which gives the reason.
//
// Invariants: at most two pages are in memory. A small key is written whole, with its TTL. No
// result is reported after a connection has failed.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "cli/copy_key.h"

namespace capstan::node::redis_copy {

using ResultSink = std::function<void(const std::string& key, const KeyResult& result)>;

// Reports each key that matches the glob `pattern`. It returns early if a connection fails.
//
//   errors  the source has refused SCAN
Status copy_database(const Task& task, std::int64_t target_database, const std::string& pattern,
                     const ResultSink& sink);

}  // namespace capstan::node::redis_copy
