// The one place that says what a majority is.
#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "core/util/types.h"
#include "cp/raft/config.h"

namespace capstan::cp {

// How many of `voters` make a majority; 0 for no voters.
std::size_t quorum_of(std::size_t voters);

// The largest index a majority holds; one entry a voter, 0 where nothing is known. Takes its
// argument by value: sorts it.
Index majority_index(std::vector<Index> matched);

// True if those for whom `holds(member)` is true decide: a majority of the voters and, in a joint
// configuration, one of the outgoing voters as well. [Diss §4.3]
bool has_quorum(const Config& config, const std::function<bool(MemberId)>& holds);

// The largest index that both halves hold; `matched(member)` is how far a member's log is known to
// go, durably.
Index quorum_index(const Config& config, const std::function<Index(MemberId)>& matched);

}  // namespace capstan::cp
