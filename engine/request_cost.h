// Estimates from a request alone how much of its budget (datatypes/request_budget.h) it can use.
//
// The estimate only selects fast paths: cheap commands share a Raft entry, and need no trial run.
// The command table bounds each data command (datatypes/command_cost.h). The estimate assumes that
// the request does not replace a collection or find an expired one.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/api/request.h"
#include "core/util/limits.h"
#include "datatypes/command_cost.h"

namespace capstan {

// An upper bound on the bytes written plus the bytes returned, and on an eighth of the bytes read.
// At least kUnboundedCost if the stored data decides.
std::uint64_t worst_case_cost(const TxnRequest& txn);
std::uint64_t worst_case_cost(const DeleteRangeRequest& request);
std::uint64_t worst_case_cost(const DataRequest& request);
// Returns 0 for a request without keys.
std::uint64_t worst_case_cost(const RequestBody& body);
std::uint64_t worst_case_put_cost(ByteView key, ByteView value, bool uses_old_value);
std::uint64_t worst_case_get_cost(ByteView key);

// A short command has at most kShortArgumentsMax arguments. It reads and writes a few rows for each
// and scans none, so it needs no job (core/util/sliced_task.h).
bool is_short_command(const DataRequest& request);
inline constexpr std::size_t kShortArgumentsMax = 32;

bool is_surely_within(std::uint64_t cost, const RequestLimits& limits);

// The limits of a request that does not write. One pass over the keys has no read limit, because
// even a page of a range counts all its keys.
RequestLimits limits_for_read(const RequestBody& body, RequestLimits limits);

}  // namespace capstan
