#include "ap/engine/key_reclaimer.h"

#include <string>
#include <utility>

#include "ap/engine/key_data.h"
#include "ap/engine/leases.h"

namespace capstan::ap {

void KeyReclaimer::extend_merged_leases() {
  for (const std::string& lease : replica_.take_merged_leases()) {
    Executed done;
    KeyData store(replica_, table_, done);
    Leases(store).extend_keys(lease);
  }
}

// Every replica must pass the renewed keys of its own schedule before it can see a backlog.
bool KeyReclaimer::expire_left_over(const Turn& turn) {
  KeySweeper::Overdue overdue = replica_.overdue_keys(turn.upto, ExpiryStandby::kBacklogKeys);
  if (overdue.has_more && overdue.keys.size() < ExpiryStandby::kBacklogKeys) {
    replica_.overdue_keys(turn.upto, KeySweeper::kCellsPerCall / 4);
    return true;
  }
  ExpiryStandby::RowsByKey front;
  for (std::string& key : overdue.keys) front.emplace(std::move(key), 1);
  return standby_.may_expire(std::move(front), turn.rank, replica_.time().monotonic) &&
         replica_.expire_keys(turn.upto);
}

bool KeyReclaimer::advance(const Turn& turn) {
  const bool writes = turn.may_write && !replica_.is_publishing();
  if (writes) extend_merged_leases();
  const bool has_work = replica_.tombstones() > 0 || replica_.may_expire(turn.upto);
  if (!has_work || !turn.has_room) return false;
  if (!table_.prepare_scan(Space::kOrder)) return true;
  const bool has_more =
      writes && (turn.rank == 0 ? replica_.expire_keys(turn.upto) : expire_left_over(turn));
  return replica_.collect_keys(turn.may_write, turn.rank == 0) || has_more;
}

}  // namespace capstan::ap
