#include "net/script/lua_source.h"

#include <algorithm>
#include <cctype>
#include <ranges>

namespace capstan::net::script {
namespace {

constexpr std::size_t kSourceBytesMax = std::size_t{1} << 20;
constexpr int kJumpsMax = 5000;  // the compiler takes quadratic time for a chain of them

bool is_word_character(char c) { return std::isalnum(static_cast<unsigned char>(c)) || c == '_'; }

// The length of [=*[...]=*] at the start, or 0.
std::size_t long_bracket_length(ByteView text) {
  if (!text.starts_with('[')) return 0;
  const std::size_t second = text.find_first_not_of('=', 1);
  if (second == ByteView::npos || text[second] != '[') return 0;
  const std::size_t end = text.find(']' + std::string(second - 1, '=') + ']', second);
  return end == ByteView::npos ? text.size() : end + second + 1;
}

// The length of a comment, a string, a word or one character. It can exceed the text.
std::size_t token_length(ByteView text) {
  if (text.starts_with("--")) {
    const std::size_t bracket = long_bracket_length(text.substr(2));
    return bracket > 0 ? 2 + bracket : text.find_first_of("\r\n");
  }
  if (const std::size_t bracket = long_bracket_length(text)) return bracket;
  std::size_t end = 1;
  if (text[0] == '"' || text[0] == '\'') {
    while (end < text.size() && text[end] != text[0]) end += text[end] == '\\' ? 2 : 1;
    return end + 1;
  }
  while (end < text.size() && is_word_character(text[0]) && is_word_character(text[end])) ++end;
  return end;
}

}  // namespace

std::expected<std::string, CompileError> prepare_source(ByteView source) {
  if (source.size() > kSourceBytesMax) {
    return std::unexpected(CompileError{"the script is larger than 1 MiB", true});
  }
  if (source.starts_with('\x1b')) return std::unexpected(CompileError{"bytecode is not accepted"});
  if (source.starts_with("#!")) source.remove_prefix(std::min(source.find('\n'), source.size()));
  std::string out;
  int jumps = 0;
  while (!source.empty()) {
    const ByteView token = source.substr(0, token_length(source));
    source.remove_prefix(token.size());
    out += token;
    if (token == "^" || token == "%") out.append("true").append(token);
    if (token == "and" || token == "or" || token == "elseif" || token == "break") ++jumps;
  }
  if (jumps <= kJumpsMax) return out;
  return std::unexpected(CompileError{
      "the script uses and, or, elseif and break more than " + std::to_string(kJumpsMax) + " times",
      true});
}

std::expected<bool, std::string> declares_no_writes(ByteView source) {
  if (!source.starts_with("#!")) return false;
  if (!source.contains('\n')) return std::unexpected("ERR Invalid script shebang");
  const ByteView line = source.substr(0, source.find_first_of("\r\n"));
  const std::string engine(line.substr(0, line.find(' ')));
  if (engine != "#!lua")
    return std::unexpected("ERR Unexpected engine in script shebang: " + engine);
  bool no_writes = false;
  for (const auto& part : std::views::split(line.substr(engine.size()), ' ')) {
    const std::string option(part.begin(), part.end());
    if (option.empty()) continue;
    if (!option.starts_with("flags=")) {
      return std::unexpected("ERR Unknown lua shebang option: " + option);
    }
    for (const auto& letters : std::views::split(ByteView(option).substr(6), ',')) {
      const std::string flag(letters.begin(), letters.end());
      // The last two concern Redis Cluster only.
      if (flag != "no-writes" && flag != "no-cluster" && flag != "allow-cross-slot-keys") {
        return std::unexpected("ERR Unexpected flag in script shebang: " + flag);
      }
      no_writes = no_writes || flag == "no-writes";
    }
  }
  return no_writes;
}

}  // namespace capstan::net::script
