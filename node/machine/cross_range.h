// A range whose keys lie in several groups, or the names of its keys (LIST, datatypes/data_command.h),
// read from each and put together. What belongs to the log is of one revision; what an AP keyspace
// says is what this node has of it. If one part cannot be read, nothing is: half a range would look
// like a whole one.
#pragma once

#include <functional>
#include <string>

#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/limits.h"
#include "node/machine/job_queue.h"
#include "node/machine/requests.h"

namespace capstan::node {

// Can this be read so? Else who asks has to ask each keyspace by itself.
bool can_cross(const RequestBody& body);

// `submit` takes the parts, now. Large parts are joined in `joins`.
void read_across(const KeyspaceRules& rules, Request&& request, Answer answer, const Submit& submit,
                 JobQueue& joins, const RequestLimits& limits = {});

}  // namespace capstan::node
