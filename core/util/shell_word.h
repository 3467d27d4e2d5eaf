// Quotes a word of a printed command, so that a shell passes on exactly its bytes.
#pragma once

#include <algorithm>
#include <cctype>
#include <string>
#include <string_view>

#include "core/util/hex.h"

namespace capstan {

// The result has no control character. A word with one needs the $'...' form of POSIX.1-2024.
inline std::string quoted_for_shell(std::string_view word) {
  const auto is_plain = [](unsigned char c) {
    return std::isalnum(c) != 0 || std::string_view("-_./,=:").contains(static_cast<char>(c));
  };
  const auto is_control = [](unsigned char c) { return c < 0x20 || c == 0x7f; };
  if (!word.empty() && std::ranges::all_of(word, is_plain)) return std::string(word);
  const bool uses_escapes = std::ranges::any_of(word, is_control);
  std::string text = uses_escapes ? "$'" : "'";
  for (const char c : word) {
    if (uses_escapes && !is_plain(static_cast<unsigned char>(c))) {
      text += "\\x" + hex({&c, 1});
    } else {
      text += c == '\'' ? "'\\''" : std::string(1, c);
    }
  }
  return text + '\'';
}

}  // namespace capstan
