// Applies the markers of remove-wins sets (datatypes/data_removals.h) in a switch to CP mode.
//
// CP mode has no markers, so the switch omits them and the additions that they defeat. An excluded
// member may hold more such additions. The Raft log therefore keeps outlines of the markers
// (ap/engine/left_out.h), and the member reports a defeated addition as a conflicting orphan.
//
// A store that outlives the switch logs the defeated additions when it evicts them. It evicts each
// marker after the additions that the marker applies to.
//
// An outline can outlast its marker. That keeps an orphan listed, and never merges a defeated one.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/replica/cell.h"
#include "core/storage/table.h"

namespace capstan::ap {

bool is_removal_marker(ByteView name);

// Whether `name` is an addition that loses to a marker in `rows`.
bool is_defeated(const Table& rows, ByteView name);

// The clears and removals that `name` loses to. The conflict log names the first as the winner.
std::vector<Dot> defeating_removals(const Table& rows, ByteView name);

// Whether `name` is a marker whose element or set has a live addition.
bool marks_additions(const Table& rows, ByteView name);

// The name and value of a marker's outline. The value is the cell of a removal marker. The clear
// markers of a set share one outline, which lists their IDs.
std::pair<std::string, std::string> marker_outline(const Table& rows, ByteView marker);

// Whether `name` is an addition that loses to an outlined marker. `seen` is the version vector of
// the excluded member. The removals that it covers are left to is_defeated().
using FindOutline = std::function<std::optional<std::string>(ByteView name)>;
bool is_defeated_by_outline(ByteView name, const VersionVector& seen, const FindOutline& outline);

}  // namespace capstan::ap
