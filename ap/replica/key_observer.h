// Tells a test what a replica does to its keys, so that an oracle can follow it. Trial runs and WAL
// replay are not reported. Each call shows the key directly after the change.
#pragma once

#include <cstdint>

#include "ap/key/stored_key.h"

namespace capstan::ap {

class KeyObserver {
 public:
  // One call of KeyCommand.
  struct Step {
    enum class Kind : std::uint8_t { kClear, kPut, kAdd, kRemove, kRenew, kRepair };

    Kind kind = Kind::kRepair;
    ByteView element = {};
    Amount amount = {};
    std::int64_t deadline = 0, lease = 0;
  };
  struct Write {
    LwwTag tag;
    bool key_existed;  // before the command, and the command has not cleared it
    KeyClock clock;
  };

  virtual ~KeyObserver() = default;

  // `saw` has the earlier writes of the replica, apart from those that the key's head lists.
  virtual void commanded(const StoredKey& key, const VersionVector& saw, const Step& step,
                         const Write& write) = 0;
  virtual void settled(const StoredKey& key, const VersionVector& saw, const Dot& dot,
                       KeyClock clock) = 0;
  virtual void evicted(const StoredKey& key, const VersionVector& saw, const Dot& dot,
                       KeyClock clock) = 0;
  // The key had writes before it was stored as a key.
  virtual void converted(ByteView key) = 0;
  // `dot` is null if the merge has written no expiry.
  virtual void merged(const StoredKey& key, const KeyArrival& arrival, const Dot& dot,
                      KeyClock clock) = 0;
};

}  // namespace capstan::ap
