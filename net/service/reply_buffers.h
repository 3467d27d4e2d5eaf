// Keeps the memory of replies that were sent, so that small reads allocate nothing.
//
// Invariant: at most kCountMax buffers are kept. Each is empty and has at most kCapacityMax bytes.
#pragma once

#include <cstddef>
#include <string>
#include <utility>
#include <vector>

namespace capstan::net {

class ReplyBuffers {
 public:
  std::string take() {
    if (spare_.empty()) return {};
    std::string buffer = std::move(spare_.back());
    spare_.pop_back();
    return buffer;
  }
  void give(std::string&& buffer) {
    if (spare_.size() < kCountMax && buffer.capacity() > std::string().capacity() &&
        buffer.capacity() <= kCapacityMax) {
      spare_.emplace_back(std::move(buffer)).clear();
    }
  }

 private:
  static constexpr std::size_t kCountMax = 64, kCapacityMax = std::size_t{20} << 10;

  std::vector<std::string> spare_;
};

}  // namespace capstan::net
