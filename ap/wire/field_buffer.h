// Encodes a few numbers on the stack, in the formats of core/util/coding.h. One append of all of
// them to a string is cheaper than one append for each.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>

#include "core/util/types.h"

namespace capstan::ap {

// A field of eight bytes. A plain number is a varint.
struct Fixed64 {
  std::uint64_t value;
};

template <std::size_t kFields>
class FieldBuffer {
 public:
  template <class... Fields>
    requires(sizeof...(Fields) == kFields)
  explicit FieldBuffer(Fields... fields) {
    char* end = bytes_.data();
    ((end = put(end, fields)), ...);
    size_ = static_cast<std::size_t>(end - bytes_.data());
  }

  ByteView bytes() const { return {bytes_.data(), size_}; }

 private:
  static constexpr std::size_t kFieldBytesMax = 10;

  static char* put(char* at, Fixed64 field) {
    std::memcpy(at, &field.value, sizeof field.value);
    return at + sizeof field.value;
  }
  static char* put(char* at, std::uint64_t value) {
    for (; value >= 0x80; value >>= 7) *at++ = static_cast<char>(value | 0x80);
    *at++ = static_cast<char>(value);
    return at;
  }

  std::size_t size_;
  std::array<char, kFields * kFieldBytesMax> bytes_;
};

template <class... Fields>
FieldBuffer(Fields...) -> FieldBuffer<sizeof...(Fields)>;

}  // namespace capstan::ap
