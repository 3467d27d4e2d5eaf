// Decodes a page of an LMDB 0.9 file on a 64-bit system (MDB_page and MDB_node in mdb.c). No
// function reads outside the page, even if it is damaged.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>

#include "core/util/types.h"

namespace capstan::lmdb {

// Reads 0 outside of `bytes`.
template <class Number>
Number field(ByteView bytes, std::size_t at) {
  Number number = 0;
  if (at + sizeof number <= bytes.size()) std::memcpy(&number, bytes.data() + at, sizeof number);
  return number;
}

class Page {
 public:
  static constexpr std::size_t kHeaderBytes = 16;

  explicit Page(ByteView bytes = {}) : bytes_(bytes) {}

  bool is_branch() const { return (u16(kFlagsAt) & kBranchFlag) != 0; }
  std::size_t nodes() const {
    return (std::max(u16(kSlotsEndAt), kHeaderBytes) - kHeaderBytes) / 2;
  }
  // The first key of a branch has no meaning.
  ByteView key(std::size_t i) const { return part(node(i) + kKeyAt, u16(node(i) + kKeySizeAt)); }
  std::uint64_t child(std::size_t i) const {
    return field<std::uint64_t>(bytes_, node(i)) & kChildMask;
  }

  std::size_t value_size(std::size_t i) const { return field<std::uint32_t>(bytes_, node(i)); }
  // A large value follows the header of this page, and may extend over the next ones.
  std::optional<std::uint64_t> overflow_page(std::size_t i) const {
    if ((u16(node(i) + kNodeFlagsAt) & kOverflowFlag) == 0) return std::nullopt;
    return field<std::uint64_t>(bytes_, value_at(i));
  }
  ByteView inline_value(std::size_t i) const { return part(value_at(i), value_size(i)); }

  // In a branch, the child that covers `wanted`. In a leaf, the first node that is not below it.
  std::size_t search(ByteView wanted) const {
    const bool branch = is_branch();
    std::size_t low = branch ? 1 : 0;
    for (std::size_t high = nodes(); low < high;) {
      const std::size_t middle = (low + high) / 2;
      const int order = key(middle).compare(wanted);
      if (order == 0) return middle;
      if (order < 0) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    return branch ? low - 1 : low;
  }

 private:
  static constexpr std::size_t kFlagsAt = 10, kSlotsEndAt = 12;
  static constexpr std::size_t kNodeFlagsAt = 4, kKeySizeAt = 6, kKeyAt = 8;
  static constexpr std::size_t kBranchFlag = 1, kOverflowFlag = 1;
  static constexpr std::uint64_t kChildMask = (std::uint64_t{1} << 48) - 1;

  std::size_t u16(std::size_t at) const { return field<std::uint16_t>(bytes_, at); }
  std::size_t node(std::size_t i) const { return u16(kHeaderBytes + 2 * i); }
  std::size_t value_at(std::size_t i) const { return node(i) + kKeyAt + u16(node(i) + kKeySizeAt); }
  ByteView part(std::size_t at, std::size_t size) const {
    return bytes_.substr(std::min(at, bytes_.size()), size);
  }

  ByteView bytes_;
};

}  // namespace capstan::lmdb
