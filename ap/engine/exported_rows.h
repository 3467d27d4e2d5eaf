// Converts cells into the rows that a keyspace takes along when it switches to CP mode.
#pragma once

#include <optional>
#include <set>
#include <string>

#include "ap/engine/engine.h"
#include "ap/replica/replica.h"

namespace capstan::ap {

// `bytes` is the stored cell. Returns nullopt for a tombstone, an expiry row without a deadline or
// a defeated addition. A marker is returned only for its outline (ap/engine/removal_markers.h).
std::optional<Engine::Row> export_row(const Table& table, ByteView name, ByteView bytes,
                                      ClusterVersion version);

// Adds the rows whose export depends on the named ones: their siblings, and a marker's additions.
std::set<std::string> with_dependents(const Table& table, std::set<std::string> names);

}  // namespace capstan::ap
