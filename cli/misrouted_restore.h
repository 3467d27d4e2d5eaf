// Turns the conflict log's misrouted writes (node/machine/misrouted_writes.h) back into commands.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan::node {

// The JSONPath of a document's element.
std::string json_path_of(ByteView element);

bool is_misrouted(const Conflict& conflict);
// Whether it holds older contents of a key that a former member has renewed.
bool is_renewed(const Conflict& conflict);
// Whether it has changed a moved list at a place that cannot be found again.
bool is_list_edit(const Conflict& conflict);
// Whether the lost value is an amount that was added to a counter.
bool is_lost_increment(const Conflict& conflict);
// Whether both are misrouted writes to one key, accepted by one node between two restarts.
bool are_restored_together(const Conflict& a, const Conflict& b);

// The deadline that the writes gave their key, in Unix milliseconds.
std::optional<std::int64_t> deadline_of(const std::vector<Conflict>& writes);
// Redis commands that repeat the writes, which must all belong to one key. `current_deadline` is
// its PEXPIRETIME.
std::vector<DataRequest> commands_of(std::vector<Conflict> writes,
                                     std::int64_t current_deadline = -2);

}  // namespace capstan::node
