// Bytes as text that any client can carry: two lower-case digits each.
#pragma once

#include <optional>
#include <string>

#include "core/util/types.h"

namespace capstan {

inline constexpr ByteView kHexDigits = "0123456789abcdef";

inline std::string hex(ByteView bytes) {
  std::string out;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    out += kHexDigits[byte >> 4];
    out += kHexDigits[byte & 15];
  }
  return out;
}

inline std::optional<std::string> unhex(ByteView text) {
  std::string out;
  if (text.size() % 2 != 0) return std::nullopt;
  for (std::size_t i = 0; i < text.size(); i += 2) {
    const std::size_t high = kHexDigits.find(text[i]), low = kHexDigits.find(text[i + 1]);
    if (high == ByteView::npos || low == ByteView::npos) return std::nullopt;
    out += static_cast<char>(high << 4 | low);
  }
  return out;
}

}  // namespace capstan
