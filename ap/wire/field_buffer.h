// Encodes a few numbers on the stack, in the formats of core/util/coding.h. One append of all of
// them to a string is cheaper than one append for each.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "core/util/check.h"
#include "core/util/types.h"

namespace capstan::ap {

template <std::size_t kFieldsMax>
class FieldBuffer {
 public:
  FieldBuffer() {}  // NOLINT(modernize-use-equals-default): the bytes stay uninitialised

  void u64(std::uint64_t value) {
    std::memcpy(next_field(), &value, sizeof value);
    size_ += sizeof value;
  }
  void varint(std::uint64_t value) {
    char* const field = next_field();
    std::size_t size = 0;
    for (; value >= 0x80; value >>= 7) field[size++] = static_cast<char>(value | 0x80);
    field[size++] = static_cast<char>(value);
    size_ += size;
  }
  ByteView bytes() const { return {bytes_.data(), size_}; }

 private:
  static constexpr std::size_t kFieldBytesMax = 10;

  char* next_field() {
    CAPSTAN_ASSERT(size_ + kFieldBytesMax <= bytes_.size());
    return bytes_.data() + size_;
  }

  std::size_t size_ = 0;
  std::array<char, kFieldsMax * kFieldBytesMax> bytes_;
};

}  // namespace capstan::ap
