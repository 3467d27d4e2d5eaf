// Separates a key into its numbers and the text around them. Two operations can meet on keys of one
// shape if their numbers can be made equal.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace capstan::lab {

// "cart/12/item/3" has the shape "cart/0/item/0" and the numbers 12 and 3.
struct KeyShape {
  std::string shape = {};
  std::vector<std::int64_t> numbers = {};  // at most the last 15 digits of each

  friend auto operator<=>(const KeyShape&, const KeyShape&) = default;
};

inline KeyShape shape_of(std::string_view key) {
  constexpr std::int64_t kLimit = 1'000'000'000'000'000;
  KeyShape parts;
  for (const char c : key) {
    if (c < '0' || c > '9') {
      parts.shape += c;
      continue;
    }
    if (!parts.shape.ends_with('0')) {
      parts.shape += '0';
      parts.numbers.push_back(0);
    }
    parts.numbers.back() = (parts.numbers.back() * 10 + (c - '0')) % kLimit;
  }
  return parts;
}

}  // namespace capstan::lab
