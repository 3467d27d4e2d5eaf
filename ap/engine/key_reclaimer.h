// Decides which background work on AP keys (ap/replica/key_sweeper.h) this replica does now. The
// first reachable member writes the expiries, and the others only those that it leaves.
//
// Invariant: nothing is written while a sync is published, because that sync can hold a renewal.
#pragma once

#include <cstddef>

#include "ap/engine/expiry_standby.h"
#include "ap/replica/replica.h"

namespace capstan::ap {

class KeyReclaimer {
 public:
  struct Turn {
    Micros upto;       // the deadlines up to this time are due
    std::size_t rank;  // the number of reachable members before this one
    bool may_write;
    bool has_room;  // the table may change
  };

  KeyReclaimer(Replica& replica, const Table& table) : replica_(replica), table_(table) {}

  // Returns whether more work may be due.
  bool advance(const Turn& turn);

 private:
  void extend_merged_leases();
  bool expire_left_over(const Turn& turn);

  Replica& replica_;
  const Table& table_;
  ExpiryStandby standby_;
};

}  // namespace capstan::ap
