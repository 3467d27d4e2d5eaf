// Converts the elements of earlier cluster versions in the background, by one step per tick. Their
// values first leave the history (cp/state/element_conversion.h). The elements then move to pages
// (cp/state/pages/collections.h).
//
// Both steps pause on a full disk. Copying takes space until the next compaction, so it stops near
// the quota, and before it takes the disk space that clients need. The other values then stay in
// the history. Below cluster version 5 it pauses instead. Requests are served in every phase.
//
// Invariant: at most one purge step is on the disk thread, and none starts during an install.
#pragma once

#include <cstddef>

#include "cp/engine/context.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/space_monitor.h"
#include "engine/conversion_pace.h"

namespace capstan::cp {

class ElementConverter {
 public:
  ElementConverter(const Context& ctx, const SpaceMonitor& space, LogWriter& log)
      : ctx_(ctx), space_(space), log_(log) {}

  void tick();

 private:
  std::size_t rows_per_step() const;
  bool has_room_to_copy() const;
  void copy();
  void move_to_pages();
  void purge(Amendment step);

  const Context& ctx_;
  const SpaceMonitor& space_;
  LogWriter& log_;
  bool purging_ = false, has_warned_ = false;
  Micros rests_until_ = 0;
  ConversionPace pace_{ctx_.table, ctx_.base};
};

}  // namespace capstan::cp
