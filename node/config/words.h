#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace capstan::node {

// As a shell does, without its expansions: quotes and backslashes keep words together. The end of a
// line parts words as a space does.
//   returns   nullopt: a quote is not closed
std::optional<std::vector<std::string>> split_words(std::string_view text);

}  // namespace capstan::node
