// Identifies a replication group of a cluster, and the store that holds its data on each node.
//
// All CP keys share one group. An AP group is numbered after the epoch of the rule that created it.
// The numbers are stored in directory names, backups and the lifecycle file.
#pragma once

#include "core/util/types.h"

namespace capstan {

using GroupId = Number<struct GroupIdTag>;

inline constexpr GroupId kRaftGroup{};

constexpr GroupId ap_group(Epoch created_in) { return {created_in.value}; }
constexpr Epoch creation_epoch(GroupId group) { return {group.value}; }
constexpr Mode group_mode(GroupId group) { return group == kRaftGroup ? Mode::kCp : Mode::kAp; }

}  // namespace capstan
