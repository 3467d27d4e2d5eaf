// The writes that a replica accepts between its start and its first contact with a peer.
//
// Their timestamps come from an unverified clock. The replica exchanges no data while it has such
// writes, so it can still correct them (ap/replica/timestamp_repair.h). This class records which
// writes they are and when they were made. The dots survive a restart, but the times do not.
#pragma once

#include <vector>

#include "ap/replica/replica_clock.h"
#include "core/storage/table.h"
#include "core/util/hlc.h"
#include "crdt/version_vector.h"

namespace capstan::ap {

class ProvisionalWrites {
 public:
  // The clocks at a write, or up to resolution() before it.
  struct Time {
    Sequence first;  // of the writes that share this entry
    Micros monotonic = 0, now = 0, latest = 0;
  };

  // New writes are provisional from open() until close(). `clock` is the replica's HLC throughout.
  void open(Stamp clock);
  void close() { *this = {}; }
  bool is_open() const { return open_; }

  // Call before the write advances the HLC. The first form is for WAL replay.
  void add(const Dot& dot, Stamp clock);
  void add(const Dot& dot, Stamp clock, const ClockReading& time);

  bool any() const { return !dots_.empty(); }
  const VersionVector& dots() const { return dots_; }
  // The HLC before the first provisional write. Requires any().
  Stamp floor() const { return floor_; }
  // The HLC at open(), which includes the provisional writes of earlier starts.
  Stamp inherited() const { return inherited_; }

  // These cover only the writes since open().
  const std::vector<Time>& times() const { return times_; }
  const Time& time_of(Sequence sequence) const;
  Micros resolution() const { return 2 * interval_; }

  // `vector` is the replica's at the checkpoint. It reveals a row that release 0.1.0 left stale.
  void save(Table& table, const VersionVector& vector) const;
  void load(const Table& table, const VersionVector& vector);

 private:
  bool open_ = false;
  VersionVector dots_;
  Stamp floor_, inherited_;
  std::vector<Time> times_;
  Micros interval_ = kTick;  // between entries; doubles whenever there are too many
};

}  // namespace capstan::ap
