// Bounds the keys on which one page of SCAN or KEYS depends.
//
// A page names all keys from its cursor on, but returns only the first ones. If the replica has
// enough keys to fill it, no later key can affect it, so it need not wait for their staged rows
// (ap/replica/sync_stage.h). The bounds hold until the replica or its clock changes.
#pragma once

#include <optional>
#include <vector>

#include "ap/engine/data_rules.h"
#include "core/api/key_range.h"

namespace capstan::ap {

// Returns nullopt for any other request, or if a limited search does not find the end of the page.
std::vector<KeyBounds> scan_page_bounds(DataRules& rules, const RequestBody& body);

}  // namespace capstan::ap
