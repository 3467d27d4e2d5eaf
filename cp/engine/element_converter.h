// Runs the steps of cp/state/element_conversion.h in the background, one per tick at most.
//
// Copying takes space until the next compaction. It therefore pauses near the quota and on a full
// disk. Requests are served in every phase.
//
// Invariant: at most one purge step is on the disk thread, and none starts during an install.
#pragma once

#include "cp/engine/context.h"
#include "cp/engine/log_writer.h"
#include "cp/engine/space_monitor.h"

namespace capstan::cp {

class ElementConverter {
 public:
  ElementConverter(const Context& ctx, const SpaceMonitor& space, LogWriter& log)
      : ctx_(ctx), space_(space), log_(log) {}

  void tick();

 private:
  void copy();
  void purge();

  const Context& ctx_;
  const SpaceMonitor& space_;
  LogWriter& log_;
  bool purging_ = false;
  Micros rests_until_ = 0;
};

}  // namespace capstan::cp
