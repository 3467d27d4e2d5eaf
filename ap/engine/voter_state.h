// Records why a replica cannot rely on a plain majority yet (ap/engine/quorums.h).
//
//   rebuilt              It has lost data, so it may lack writes that its member has confirmed.
//   unsettled removal    A removed member may have been part of a quorum whose write it lacks.
//
// Invariant: the stored state never claims more than the stored data. A loss is logged before the
// data that refills the replica, and a recovery after the data that it has fetched.
#pragma once

#include <cstddef>
#include <set>

#include "ap/replica/replica.h"

namespace capstan::ap {

class VoterState {
 public:
  void load(const Table& table);
  // Logs the changes. Before cluster version 3 they stay in memory, because no quorum write exists.
  void store(Replica& replica);
  // A replica can be restored from a backup again while its cluster runs, so it counts as rebuilt.
  static void mark_restored(Table& table);

  bool rebuilt() const { return rebuilt_; }
  void set_rebuilt(bool rebuilt);
  std::size_t unsettled_removals(const Group& group) const;
  void settle_removals(const Group& group);

 private:
  void stored_fields(auto io);

  bool rebuilt_ = false;
  std::set<MemberId> settled_;
  bool changed_ = false;
};

}  // namespace capstan::ap
