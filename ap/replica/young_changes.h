// The newest entries of the change index, in arrays by actor and sequence.
//
// In a connected cluster a write becomes stable within a fraction of a second. These arrays add,
// remove and trim such entries without a search and without an allocation per entry.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>

#include "ap/wire/message.h"
#include "crdt/version_vector.h"

namespace capstan::ap {

class YoungChanges {
 public:
  using Visit = std::function<void(Bucket, const Dot&, ByteView key)>;

  // Returns false unless the dot is above all unstable ones of its actor. `key` must not be empty.
  bool add(Bucket bucket, const Dot& dot, ByteView key);
  // Returns false if there is no such entry.
  bool remove(const Dot& dot);
  // add() refuses this dot and the earlier ones of its actor until they are stable.
  void exclude(const Dot& dot);
  void trim(const VersionVector& stable);
  // Removes and visits the oldest entries, until the rest takes at most `bytes_max`.
  void evict(std::size_t bytes_max, const Visit& visit);

  std::uint64_t count_missing(const VersionVector& seen) const;
  std::size_t size() const { return size_; }
  std::size_t bytes() const { return bytes_; }

 private:
  static constexpr std::uint64_t kChunkDots = 256;
  struct Slot {
    std::uint32_t offset = 0;
    std::uint32_t size : 24 = 0;  // 0: no entry
    std::uint32_t bucket : 8 = 0;
  };
  struct Chunk {
    std::uint64_t first = 0;  // the sequence of slots[0], a multiple of kChunkDots
    std::size_t entries = 0;
    std::array<Slot, kChunkDots> slots;
    std::string keys;
  };
  struct Log {
    Sequence last;
    std::deque<Chunk> chunks;  // ascending, with gaps
  };

  void erase(Chunk& chunk, Slot& slot);
  void pop_front(Log& log);

  std::map<Actor, Log> logs_;
  std::size_t size_ = 0, bytes_ = 0;
};

}  // namespace capstan::ap
