// Finds out which of the contents that a former member has renewed are missing in its cluster.
//
// A value or element is lost if the cluster has none of its name. One that a client has written
// again counts as replaced. List elements have no names, so a list is lost as a whole if the
// cluster's list has neither its first nor its last element.
//
// Invariant: the entries of a key are either none, or some contents and then the deadline.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "ap/wire/loss.h"
#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan::node {

// Runs read commands in the cluster. Returns one result for each, or none after a failure.
using ClusterReader = std::function<std::vector<DataResult>(std::vector<DataRequest>)>;

// `keys` holds results of ap::StrandedWrites::renewed_contents(). Removes all that is not lost, and
// the keys whose deadline is not after `now_ms`.
void keep_lost_renewals(std::vector<std::vector<ap::Loss>>& keys, std::int64_t now_ms,
                        const ClusterReader& read);

}  // namespace capstan::node
