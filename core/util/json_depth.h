// A depth limit for JSON from files and servers. nlohmann-json copies, compares and prints a value
// recursively, so a deeply nested one would overflow the stack.
#pragma once

#include <cstddef>
#include <string_view>

namespace capstan {

inline constexpr std::ptrdiff_t kJsonInputDepthMax = 256;

// Returns the text, or an empty one if it is nested too deeply. A parser rejects that as invalid.
inline std::string_view depth_limited(std::string_view json) {
  std::ptrdiff_t depth = 0;
  bool in_string = false;
  for (std::size_t at = 0; at < json.size() && depth <= kJsonInputDepthMax; ++at) {
    const char c = json[at];
    if (c == '\\') ++at;
    if (c == '"') in_string = !in_string;
    if (!in_string && (c == '[' || c == '{')) ++depth;
    if (!in_string && (c == ']' || c == '}')) --depth;
  }
  return depth <= kJsonInputDepthMax ? json : "";
}

}  // namespace capstan
