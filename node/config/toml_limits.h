// Bounds the depth of a TOML file. toml++ 3.3 limits nested values, but recurses once for each part
// of a dotted key.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

namespace capstan::node {

inline constexpr std::string_view kDeepTomlKey = "a dotted key has more than 8 parts.";

// The number of the first line with such a key. Call it before toml::parse().
std::optional<std::size_t> find_deep_toml_key(std::string_view text);

}  // namespace capstan::node
