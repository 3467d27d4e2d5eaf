// At-least-once list pops in CP mode. A popped element stays in a hidden pending row until its
// delivery is acknowledged. The row has a deadline in the expiry schedule (datatypes/expiry.h).
//
//   redelivery.pop LEFT|RIGHT count ms key...   nil, or [key, [element...], receipt]
//   redelivery.renew key receipt ms             moves the deadline of the receipt's rows
//   redelivery.ack key receipt                  erases those rows
//   redelivery.return key row                   pushes one overdue element back; from the leader
//
// A pending row belongs to the keyspace of its list, but is not part of the key's contents. No
// other command sees or removes it.
//
// Invariants:
// - A pending row and its deadline exist together.
// - An element is in its list or in one pending row until it is acknowledged. The exception is an
//   overdue element whose key holds another type, which is discarded.
// - A keyspace with a pending row is in CP mode.
#pragma once

#include <cstdint>
#include <span>
#include <string>

#include "datatypes/data_command.h"

namespace capstan::data {

// In Space::kTally, this row counts the pending rows.
inline constexpr ByteView kPendingTally = "p";

bool is_pending_row(ByteView name);
// The command that returns the element of a pending row, if the row is overdue.
DataRequest return_request(ByteView row);
// Visits the key of each pending row under a key prefix, until `visit` returns false.
void each_pending_key(const Table& table, ByteView prefix, const DataStore::NameVisitor& visit);

std::span<const DataCommand> redelivery_commands();

}  // namespace capstan::data
