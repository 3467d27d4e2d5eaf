// Quotes a word of a command that a report prints.
#pragma once

#include <algorithm>
#include <cctype>
#include <string>
#include <string_view>

namespace capstan::lab {

inline std::string quoted_for_shell(const std::string& word) {
  const auto plain = [](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 ||
           std::string_view("-_./,=:").contains(c);
  };
  if (!word.empty() && std::ranges::all_of(word, plain)) return word;
  std::string text = "'";
  for (const char c : word) text += c == '\'' ? "'\\''" : std::string(1, c);
  return text + '\'';
}

}  // namespace capstan::lab
