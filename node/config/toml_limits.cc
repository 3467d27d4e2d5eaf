#include "node/config/toml_limits.h"

#include <algorithm>

namespace capstan::node {
namespace {

constexpr int kTomlKeyPartsMax = 8;

// The position of the last quote of the string that starts at `at`, or the end of the text.
std::size_t end_of_toml_string(std::string_view text, std::size_t at) {
  const char quote = text[at];
  const std::string_view triple = quote == '"' ? R"(""")" : "'''";
  const bool multiline = text.substr(at).starts_with(triple);
  for (at += multiline ? triple.size() : 1; at < text.size(); ++at) {
    if (text[at] == '\\' && quote == '"') {
      ++at;
    } else if (!multiline && (text[at] == quote || text[at] == '\n')) {
      return at;
    } else if (multiline && text.substr(at).starts_with(triple)) {
      // The string itself can end with up to two quotes.
      return std::min({text.find_first_not_of(quote, at), text.size(), at + 5}) - 1;
    }
  }
  return text.size();
}

}  // namespace

std::optional<std::size_t> find_deep_toml_key(std::string_view text) {
  int parts = 1;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (c == '"' || c == '\'') {
      at = end_of_toml_string(text, at);
    } else if (c == '#') {
      at = std::min(text.find('\n', at), text.size()) - 1;
    } else if (std::string_view("=,[]{}\n").contains(c)) {
      parts = 1;
    } else if (c == '.' && ++parts > kTomlKeyPartsMax) {
      return 1 + static_cast<std::size_t>(std::ranges::count(text.substr(0, at), '\n'));
    }
  }
  return std::nullopt;
}

}  // namespace capstan::node
