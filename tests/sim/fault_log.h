// Records which faults affected each node, and until when.
//
// An oracle accepts a refusal or a loss only if this log holds a matching effect on that node. The
// entries come from the injected faults. The product's own state only decides when a recovery ends.
#pragma once

#include <algorithm>
#include <cstdint>
#include <limits>
#include <map>
#include <utility>

#include "tests/sim/world.h"

namespace capstan::sim {

enum class Effect : std::uint8_t {
  kDown,      // the process did not run
  kStopping,  // the process was asked to stop
  kSlow,      // the process was paused or slowed down
  kHole,      // large messages were lost
  kStall,     // the disk did not respond
  kFull,      // the disk was full
  kNewDisk,   // the disk was replaced, or lost records
  kOldCopy,   // the node went back to an old copy of its disk
  kCorrupt,   // the AP backend was corrupted
  kFilling,   // from a start on an empty, damaged or old disk until the node is ready
  kPartFill,  // the node served while a member that it had not been filled from was away
  kLoading,   // from a start until the node has read the keyspace list
  kRemoval,   // from a request to remove the member until the machine gets a new identity
};

class FaultLog {
 public:
  explicit FaultLog(const World& world) : world_(world) {}

  // The effect holds now, and at least until `until`.
  void note(int node, Effect effect, Micros until = 0) {
    Micros& known = until_[{node, effect}];
    known = std::max({known, until, world_.now()});
  }
  void begin(int node, Effect effect) { note(node, effect, kOpenEnd); }
  void end(int node, Effect effect) {
    if (is_open(node, effect)) until_[{node, effect}] = world_.now();
  }
  // Ends the effects that were to last until a later time.
  void heal() {
    for (auto& [key, until] : until_) {
      if (until != kOpenEnd) until = std::min(until, world_.now());
    }
  }

  // True between begin() and end().
  bool is_open(int node, Effect effect) const { return held_since(node, effect, kOpenEnd); }
  // True if the effect held at `time` or later.
  bool held_since(int node, Effect effect, Micros time) const {
    const auto found = until_.find({node, effect});
    return found != until_.end() && found->second >= time;
  }

 private:
  static constexpr Micros kOpenEnd = std::numeric_limits<Micros>::max();

  const World& world_;
  std::map<std::pair<int, Effect>, Micros> until_;
};

}  // namespace capstan::sim
