// Where in a JSON document, as Redis's clients say it: $.a.b or, from before there was JSONPath,
// .a.b and a.b; ["a b"] for any name, [0] and [-1] for places in an array. One place: what names
// several (*, .., a slice, a filter) is refused.
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace capstan {

struct JsonPath {
  using Step = std::variant<std::string, std::int64_t>;  // negative: from the end
  std::vector<Step> steps;
  bool lists = false;  // it began with $: its answers come in a list, of which there might be none
};
// Or what a client is told.
std::expected<JsonPath, std::string> read_json_path(std::string_view text);

}  // namespace capstan
