// The AP keys that need background work, in Space::kOrder. The schedule takes no memory, so garbage
// can wait for an absent member for any time.
//
//   'd', be64 deadline, key                 an expiry may be due
//   'g', be64 time, key                     the key has new garbage
//   's', key                                it has a reservation for the staged sync
//   'w', actor, be64 sequence, key          its garbage waits until this write is stable
//
// Times are in wall milliseconds. Invariant: a key with a deadline has one deadline row, which is
// not later. A renewal leaves the row, and ap/replica/key_sweeper.h moves it when it is due. A
// visit can outlast its key, and then finds nothing to do.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/storage/table.h"
#include "crdt/key/head.h"

namespace capstan::ap {

class KeySchedule {
 public:
  struct Visit {
    enum class After : std::uint8_t { kTime, kWrite, kSync };

    std::string row, key;
    After after;
  };

  explicit KeySchedule(Table& table) : table_(table) {}

  // KeyTtl::kNoDeadline stands for none.
  void move_deadline(ByteView key, std::int64_t from, std::int64_t to);
  // False: due() is empty.
  bool may_be_due(std::int64_t upto) const { return upto >= next_deadline_; }
  // The earliest first.
  std::vector<std::string> due(std::int64_t upto, std::size_t limit) const;

  void visit_at(ByteView key, std::int64_t time);
  void visit_after(ByteView key, const Dot& write);
  void visit_after_sync(ByteView key);
  // These append at most `limit` visits in total. A time that no correct clock can have set is due.
  void timed_visits(std::int64_t now, std::size_t limit, std::vector<Visit>& out) const;
  void stable_visits(const VersionVector& stable, std::size_t limit, std::vector<Visit>& out) const;
  void sync_visits(std::size_t limit, std::vector<Visit>& out) const;
  void finish(const Visit& visit) { table_.erase(Space::kOrder, visit.row); }

 private:
  Table& table_;
  mutable std::int64_t next_deadline_ = 0;  // none is earlier
  mutable bool may_have_sync_visits_ = true;
};

}  // namespace capstan::ap
