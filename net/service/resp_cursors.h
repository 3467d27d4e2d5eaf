// Where the SCANs of all connections of a door stand. Redis's clients keep a cursor as a number,
// and may come back with it on another connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <string>
#include <utility>

namespace capstan::net {

inline constexpr std::size_t kRespCursorsMax = 10'000;

class RespCursors {
 public:
  // 0 is for a scan that is over.
  std::uint64_t add(std::string next_key) {
    if (kept_.size() == kRespCursorsMax) kept_.pop_front();
    kept_.push_back(std::move(next_key));
    return ++last_;
  }
  // Null: never given out, or so long ago that it is forgotten.
  const std::string* find(std::uint64_t cursor) const {
    if (cursor > last_ || last_ - cursor >= kept_.size()) return nullptr;
    return &kept_[kept_.size() - 1 - (last_ - cursor)];
  }

 private:
  std::deque<std::string> kept_;
  std::uint64_t last_ = 0;
};

}  // namespace capstan::net
