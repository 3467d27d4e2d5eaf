// One integer inside a bitmap, for BITFIELD. Bit 0 is the highest bit of the first byte.
//
// Invariant: a signed field has 1 to 64 bits and an unsigned one 1 to 63, so each fits an int64_t.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

#include "core/util/types.h"

namespace capstan::data {

inline bool bit_at(ByteView bits, std::uint64_t offset) {
  return offset / 8 < bits.size() &&
         (static_cast<unsigned char>(bits[offset / 8]) >> (7 - offset % 8) & 1) != 0;
}

// The string must contain the bit.
inline void set_bit(std::string& bits, std::uint64_t offset, bool on) {
  const unsigned mask = 0x80U >> offset % 8;
  const unsigned byte = static_cast<unsigned char>(bits.at(offset / 8));
  bits[offset / 8] = static_cast<char>(on ? byte | mask : byte & ~mask);
}

struct BitField {
  enum class Overflow : std::uint8_t { kWrap, kSaturate, kFail };
  __extension__ using Wide = __int128;

  bool is_signed = false;
  unsigned width = 0;
  std::uint64_t offset = 0;

  std::size_t end_byte() const { return (offset + width + 7) / 8; }

  std::int64_t read(ByteView bits) const {
    std::uint64_t value = 0;
    for (unsigned at = 0; at < width; ++at)
      value = value << 1 | (bit_at(bits, offset + at) ? 1 : 0);
    return wrapped(value);
  }

  void write(std::string& bits, std::int64_t value) const {
    for (unsigned at = 0; at < width; ++at) {
      set_bit(bits, offset + at, (static_cast<std::uint64_t>(value) >> (width - 1 - at) & 1) != 0);
    }
  }

  // Returns nullopt if the value does not fit and the rule is kFail.
  std::optional<std::int64_t> fit(Wide value, Overflow rule) const {
    const Wide highest = (Wide{1} << (width - (is_signed ? 1 : 0))) - 1;
    const Wide lowest = is_signed ? -highest - 1 : 0;
    if (value >= lowest && value <= highest) return static_cast<std::int64_t>(value);
    if (rule == Overflow::kFail) return std::nullopt;
    if (rule == Overflow::kWrap) return wrapped(static_cast<std::uint64_t>(value));
    return static_cast<std::int64_t>(value < lowest ? lowest : highest);
  }

 private:
  std::int64_t wrapped(std::uint64_t value) const {
    const unsigned unused = 64 - width;
    return is_signed ? static_cast<std::int64_t>(value << unused) >> unused
                     : static_cast<std::int64_t>(value << unused >> unused);
  }
};

}  // namespace capstan::data
