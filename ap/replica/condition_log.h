// The concurrent conditional writes (crdt/key/conditions.h) that this replica has merged since it
// started. A value that such a merge loses is in the conflict log as well.
//
// Invariant: the log is local and in memory, and keeps only its latest entries.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>

#include "crdt/dot.h"

namespace capstan::ap {

class ConditionLog {
 public:
  struct Entry {
    std::string key;
    Dot first, second;
  };

  void add(ByteView key, const Dot& first, const Dot& second) {
    constexpr std::size_t kEntriesMax = 1000, kKeyBytesKept = 1024;
    ++total_;
    if (entries_.size() == kEntriesMax) entries_.pop_front();
    entries_.push_back({std::string(key.substr(0, kKeyBytesKept)), first, second});
  }

  std::uint64_t total() const { return total_; }
  const std::deque<Entry>& latest() const { return entries_; }

 private:
  std::deque<Entry> entries_;
  std::uint64_t total_ = 0;
};

}  // namespace capstan::ap
