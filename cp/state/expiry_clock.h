// The replicated clock that key deadlines refer to. It is part of the state machine.
//
// At cluster version 1 it is the lease clock, which stops while the cluster has no leader. The
// first WallTime command ties it to Unix time with a fixed offset. Stored deadlines therefore need
// no rewriting, and never move afterwards. The offset is zero if no key had a deadline at that
// point.
//
// The clock follows a large step backwards, so a wrong time does not outlast its correction.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "core/storage/table.h"
#include "cp/state/command.h"

namespace capstan::cp {

class ExpiryClock {
 public:
  void load(const Table& table);
  void save(Table& table) const;
  void apply(const WallTime& time, Micros lease_time, bool has_deadlines);

  bool absolute() const { return offset_ms_.has_value(); }
  // Unix time minus this clock.
  std::optional<std::int64_t> offset_ms() const { return offset_ms_; }
  // Keys with a deadline up to this time have expired.
  Micros now(Micros lease_time) const {
    return absolute() ? at(std::max(time_.earliest, local_time_.value_or(0))) : lease_time;
  }
  // A serializable read does not wait for the log, so it runs at this member's Unix time. Reset the
  // time before the next command is applied.
  void set_local_time(std::optional<Micros> wall) { local_time_ = wall; }
  // A new TTL counts from this time.
  Micros ttl_start(Micros lease_time) const { return absolute() ? at(time_.latest) : lease_time; }
  // The reading at a Unix time. The clock must be absolute.
  Micros at(Micros wall) const { return wall - offset_ms_.value_or(0) * kMillisecond; }

 private:
  std::optional<std::int64_t> offset_ms_;
  WallTime time_;
  std::optional<Micros> local_time_;
};

}  // namespace capstan::cp
