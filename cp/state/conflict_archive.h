// The conflict log of AP stores that have ended, as part of the replicated state. It needs cluster
// version 4. node/machine/conflict_archiver.h defines the IDs and the entries.
//
// The rows are in Space::kMeta (notation: core/util/coding.h):
//
//   "cp/conflicts"                v evicted entries, v all entries, v bytes
//   "cp/conflict/", be64 number   v epoch of the store, b ID, rest entry
//   "cp/conflict-id/", ID         nothing
//
// Invariants: an ID has at most one entry. The entries are the latest within kConflictLogBytesMax.
#pragma once

#include <cstdint>
#include <functional>

#include "core/api/request.h"
#include "core/storage/table.h"

namespace capstan::cp {

class ConflictArchive {
 public:
  struct Counters {
    std::uint64_t evicted = 0, total = 0, bytes = 0;
  };

  explicit ConflictArchive(Table& table) : table_(table) {}

  // Each row of the step is an ID and an entry.
  void add(const KeyspaceStep& step);
  bool contains(ByteView id) const;
  Counters counters() const;
  // In ascending order from the number `after` + 1, until `visit` returns false.
  using EntryVisitor = std::function<bool(std::uint64_t number, Epoch store, ByteView entry)>;
  void each(std::uint64_t after, const EntryVisitor& visit) const;

 private:
  Table& table_;
};

}  // namespace capstan::cp
