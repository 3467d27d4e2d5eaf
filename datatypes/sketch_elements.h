// The elements of a HyperLogLog (notation: core/util/coding.h). A register has the highest rank
// that any element gives it.
//
//   marker     Empty; it keeps a sketch without registers in existence
//   register   big-endian u16 index, u8 rank above 0
//   block      that index of the first of 128 registers, u8 0, then 96 bytes with 6 bits for each
//              register, or else fewer bytes with (u8 offset, u8 rank) for each rank above 0
//
// Blocks need cluster version 5.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string>

#include "core/util/types.h"
#include "crdt/hyperloglog.h"

namespace capstan::data {

inline constexpr std::size_t kBlockRegisters = 128;
inline constexpr unsigned kRankBits = 6, kRankMask = (1U << kRankBits) - 1;
inline constexpr std::size_t kDenseBlockBytes = kBlockRegisters * kRankBits / 8;
static_assert(HyperLogLog::kRankMax <= kRankMask);

using RegisterBlock = std::array<std::uint8_t, kBlockRegisters>;

std::string register_element(std::size_t index, unsigned rank);
// `first` is a multiple of kBlockRegisters. Some rank must be above 0.
std::string block_element(std::size_t first, const RegisterBlock& ranks);
inline bool is_block_element(ByteView element) { return element.size() > 3; }

// Visits the ranks above 0. Every index is valid, whatever the element holds.
template <class Visit>  // (index, rank)
void each_register(ByteView element, const Visit& visit) {
  if (element.size() < 3) return;
  const auto byte = [&](std::size_t at) -> unsigned {
    return static_cast<std::uint8_t>(element[at]);
  };
  const std::size_t first = byte(0) << 8 | byte(1);
  const auto show = [&](std::size_t offset, unsigned rank) {
    if (rank > 0)
      visit((first + offset) % HyperLogLog::kRegisters, static_cast<std::uint8_t>(rank));
  };
  if (!is_block_element(element)) return show(0, byte(2));
  element.remove_prefix(3);
  if (element.size() != kDenseBlockBytes) {
    for (std::size_t at = 0; at + 1 < element.size(); at += 2) show(byte(at), byte(at + 1));
    return;
  }
  for (std::size_t at = 0; at < kDenseBlockBytes; at += 3) {
    const unsigned four = byte(at) | byte(at + 1) << 8 | byte(at + 2) << 16;
    for (unsigned n = 0; n < 4; ++n) show(at / 3 * 4 + n, four >> n * kRankBits & kRankMask);
  }
}

}  // namespace capstan::data
