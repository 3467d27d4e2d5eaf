// What keeps keys from the other mode: rows that have no meaning there. A change of mode gives up
// at the first (node/machine/mode_switch.h); people want to see all.
#pragma once

#include <string_view>

#include "ap/engine/engine.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "cp/state/keyspaces.h"

namespace capstan::node {

// Why the log cannot have a row of a keyspace that returns so; empty: it can.
std::string_view why_not_in_log(const ap::Engine::Row& row, const KeyspaceRule& rule);

// Of what was asked about: looks at some rows, and says where to go on. `group`: that has the keys
// in AP mode; null: the log has them. `known` is null in an AP cluster without a log.
void find_obstacles(const cp::Keyspaces* known, const ap::Engine* group,
                    const KeyspaceRequest& asked, KeyspacesResult& result);

}  // namespace capstan::node
