// Keeps an unverified clock from deleting data through expiry.
//
// A write to an expired key first expires the old contents, and that expiry replicates. If only an
// unverified clock says that the key has expired, the write suspends the TTL instead and applies on
// top of the old contents. Once the clock is verified, the replica restores the deadline, or
// deletes the old contents and keeps the new writes. The key's expiry row holds all the state.
//
// APPEND and SETRANGE copy the old contents into their own write. The suspended TTL therefore also
// carries the string that they would have produced from an expired key.
#pragma once

#include "ap/engine/executed.h"
#include "ap/replica/replica.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "datatypes/data_command.h"

namespace capstan::ap::legacy {

// Whether the command deletes or overwrites the key at `index` of its arguments, whatever it holds.
bool replaces_key(const DataCommand& command, const DataCommand::Args& args, std::size_t index);

// Replaces run_data() on a replica.
DataResult run_deferring_expiry(Replica& replica, const Table& table, const DataRequest& request,
                                RequestBudget& budget, Executed& done);

// Decides every suspended TTL by the replica's current time.
void resolve_deferred_expiry(Replica& replica, const Table& table);

}  // namespace capstan::ap::legacy
