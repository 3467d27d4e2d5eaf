#include "node/config/words.h"

namespace capstan::node {

std::optional<std::vector<std::string>> split_words(std::string_view text) {
  std::vector<std::string> words;
  bool within = false;  // of a word; '' is one too
  char quote = 0;
  const auto add = [&](char c) {
    if (!within) words.emplace_back();
    within = true;
    words.back() += c;
  };
  for (std::size_t i = 0; i < text.size(); ++i) {
    const char c = text[i];
    const char next = i + 1 < text.size() ? text[i + 1] : '\0';
    if (c == '\\' && next != '\0' && (quote == 0 || (quote == '"' && (next == '"' || next == c)))) {
      add(next);
      ++i;
    } else if (quote != 0) {
      if (c == quote) {
        quote = 0;
      } else {
        add(c);
      }
    } else if (c == '"' || c == '\'') {
      if (!within) words.emplace_back();
      within = true;
      quote = c;
    } else if (c == ' ' || c == '\t' || c == '\n' || c == '\r') {
      within = false;
    } else {
      add(c);
    }
  }
  if (quote != 0) return std::nullopt;
  return words;
}

}  // namespace capstan::node
