// Converts cells into the rows that a keyspace takes along when it switches to CP mode.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "ap/engine/engine.h"
#include "ap/replica/replica.h"

namespace capstan::ap {

// `bytes` is the stored cell. Returns nullopt for a tombstone, or an expiry row without a deadline.
std::optional<Engine::Row> export_row(const Table& table, const Replica& replica, ByteView name,
                                      ByteView bytes);

// Adds the live siblings of the named rows, because a change can alter which one is the latest.
std::set<std::string> with_siblings(const Table& table, std::set<std::string> names);

}  // namespace capstan::ap
