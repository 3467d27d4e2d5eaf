// The latest scan positions of a node's connections, or of one script, by a number.
//
// From cluster version 5, this is only a cache (datatypes/scan_commands.h). Before it, the number
// is the cursor. Those numbers start at a random point, so that a cursor of another process is
// rejected. They stay below 2^53, because JavaScript clients parse them as doubles.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <random>
#include <string>
#include <utility>

namespace capstan::net {

inline constexpr std::size_t kRespCursorBytesMax = std::size_t{16} << 20;  // of all cursors
inline constexpr std::size_t kRespUsedCursorsMax = 10'000;

class RespCursors {
 public:
  RespCursors() = default;
  explicit RespCursors(std::uint64_t start) : last_(start) {}

  // Never returns 0, which ends a scan.
  std::uint64_t add(std::string next_key) {
    remember(++last_, std::move(next_key));
    return last_;
  }
  // Forgets the oldest positions, those already used first.
  void remember(std::uint64_t number, std::string position) {
    if (const auto known = by_number_.find(number); known != by_number_.end())
      forget(known->second);
    bytes_ += kEntryBytes + position.size();
    while (bytes_ > kRespCursorBytesMax || used_.size() > kRespUsedCursorsMax) {
      forget((used_.empty() ? unused_ : used_).begin());
    }
    by_number_[number] = unused_.insert(unused_.end(), {number, std::move(position)});
  }
  // Null: never given out, or so long ago that it is forgotten. A client may repeat a call.
  const std::string* use(std::uint64_t cursor) {
    const auto found = by_number_.find(cursor);
    if (found == by_number_.end()) return nullptr;
    if (!std::exchange(found->second->is_used, true)) {
      used_.splice(used_.end(), unused_, found->second);
    }
    return &found->second->position;
  }

 private:
  struct Entry {
    std::uint64_t number;
    std::string position;
    bool is_used = false;
  };
  using Cursors = std::list<Entry>;
  static constexpr std::size_t kEntryBytes = 96;

  void forget(Cursors::iterator entry) {
    bytes_ -= kEntryBytes + entry->position.size();
    by_number_.erase(entry->number);
    (entry->is_used ? used_ : unused_).erase(entry);
  }

  static std::uint64_t random_start() {
    std::random_device device;
    return (std::uint64_t{device()} << 32 | device()) >> 12;
  }

  Cursors unused_, used_;
  std::map<std::uint64_t, Cursors::iterator> by_number_;
  std::size_t bytes_ = 0;
  std::uint64_t last_ = random_start();
};

}  // namespace capstan::net
