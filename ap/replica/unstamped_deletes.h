// Remembers the two kinds of delete that leave no register tombstone, for the verdict on a late
// write (ap/replica/late_write.h):
//
//   a removal or clear of a remove-wins set, when its marker is garbage-collected
//   the delete of a counter, when an increment on the same node restarts the counter
//
// They share the bounded list of ap/replica/collected_deletes.h. Invariant: their names are those
// of expiry rows, which have no register, so they never replace the entry of another delete.
#pragma once

#include <string>

#include "ap/replica/books.h"

namespace capstan::ap {

// These ignore all other rows and changes.
void note_collected_marker(Books& books, const std::string& row, const Dot& tombstone);
void note_restarted_counter(Books& books, const std::string& row, const Cell& old, const Cell& now);

void note_delete_before_restart(Books& books, const std::string& row, const Dot& write);

// The last delete after which the counter has restarted. Null if none is remembered.
Dot delete_before_restart(const RowScan& scan, const std::string& row);

// Whether `row` is an addition to a remove-wins set that may be concurrent with a removal whose
// marker has ended. An addition has no timestamp, so only the writer's causal context, `seen`, can
// rule that out.
bool may_have_missed_removal(const std::string& row, const Table& table, const Books& books,
                             const VersionVector& seen);
class KeyStore;
bool may_have_missed_removal(const std::string& row, const KeyStore& keys, const Books& books,
                             const VersionVector& seen);
// The same, by the list of a peer, which has no dots.
bool may_have_missed_removal(const std::string& row, const DeletedKeys& theirs);

}  // namespace capstan::ap
