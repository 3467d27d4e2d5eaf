// Where the SCANs of all connections of a door stand. Redis's clients keep a cursor as a number,
// and may come back with it on another connection.
//
// Numbers start at a random point, so that a cursor of another node or of an earlier process is
// rejected. They stay below 2^53, because JavaScript clients parse them as doubles.
#pragma once

#include <cstddef>
#include <cstdint>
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

  // Never returns 0, which ends a scan. Forgets the oldest cursors, those already used first.
  std::uint64_t add(std::string next_key) {
    bytes_ += kEntryBytes + next_key.size();
    while (bytes_ > kRespCursorBytesMax || used_.size() > kRespUsedCursorsMax) {
      Cursors& from = used_.empty() ? unused_ : used_;
      bytes_ -= kEntryBytes + from.extract(from.begin()).mapped().size();
    }
    unused_.emplace(++last_, std::move(next_key));
    return last_;
  }
  // Null: never given out, or so long ago that it is forgotten. A client may repeat a call.
  const std::string* use(std::uint64_t cursor) {
    used_.insert(unused_.extract(cursor));
    const auto found = used_.find(cursor);
    return found == used_.end() ? nullptr : &found->second;
  }

 private:
  using Cursors = std::map<std::uint64_t, std::string>;
  static constexpr std::size_t kEntryBytes = 96;

  static std::uint64_t random_start() {
    std::random_device device;
    return (std::uint64_t{device()} << 32 | device()) >> 12;
  }

  Cursors unused_, used_;
  std::size_t bytes_ = 0;
  std::uint64_t last_ = random_start();
};

}  // namespace capstan::net
