// HyperLogLog: estimates the number of distinct elements with a standard error of 0.81 %.
//
// The hash of an element selects one of 16,384 registers and a rank. A register keeps the highest
// rank, so the merge of two sketches is the maximum of each register.
//
// Source  Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", arXiv:1702.01284,
//         2017, section 4.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstdint>
#include <limits>
#include <vector>

#include "core/util/hash.h"

namespace capstan {

class HyperLogLog {
 public:
  static constexpr unsigned kIndexBits = 14;
  static constexpr std::size_t kRegisters = std::size_t{1} << kIndexBits;
  static constexpr unsigned kRankMax = 64 - kIndexBits + 1;

  struct Position {
    std::size_t index;
    std::uint8_t rank;
  };
  static Position position_of(ByteView element) {
    const std::uint64_t hash = xxh3(element);
    const auto zeros = static_cast<unsigned>(std::countr_zero(hash >> kIndexBits));
    return {hash % kRegisters, static_cast<std::uint8_t>(std::min(zeros + 1, kRankMax))};
  }

  void raise(std::size_t index, std::uint8_t to) {
    if (to <= ranks_[index]) return;
    --with_rank_[std::min<unsigned>(ranks_[index], kRankMax)];
    ++with_rank_[std::min<unsigned>(to, kRankMax)];
    ranks_[index] = to;
  }
  std::uint8_t rank(std::size_t index) const { return ranks_[index]; }

  std::int64_t estimate() const {
    constexpr double kCount = kRegisters;
    double z = kCount * tau((kCount - with_rank_[kRankMax]) / kCount);
    for (unsigned rank = kRankMax - 1; rank >= 1; --rank) z = (z + with_rank_[rank]) * 0.5;
    z += kCount * sigma(with_rank_[0] / kCount);
    constexpr double kAlpha = 0.721347520444481703680;  // 1 / (2 ln 2)
    const double count = kAlpha * kCount * kCount / z;
    return count < 0x1p63 ? std::llround(count) : INT64_MAX;  // overflow depends on the CPU
  }

 private:
  static double sigma(double x) {
    if (x == 1) return std::numeric_limits<double>::infinity();
    double power = 1, sum = x;
    for (double before = -1; before != sum;) {
      x *= x;
      before = sum;
      sum += x * power;
      power += power;
    }
    return sum;
  }

  static double tau(double x) {
    if (x == 0 || x == 1) return 0;
    double power = 1, sum = 1 - x;
    for (double before = -1; before != sum;) {
      x = std::sqrt(x);
      before = sum;
      power *= 0.5;
      sum -= (1 - x) * (1 - x) * power;
    }
    return sum / 3;
  }

  std::vector<std::uint8_t> ranks_ = std::vector<std::uint8_t>(kRegisters);
  std::array<std::uint32_t, kRankMax + 1> with_rank_{kRegisters};  // counts of registers
};

}  // namespace capstan
