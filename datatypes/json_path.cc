#include "datatypes/json_path.h"

#include <algorithm>
#include <charconv>
#include <optional>
#include <utility>

namespace capstan {
namespace {

// Behind a "[", up to its end.
std::optional<JsonPath::Step> take_bracket(std::string_view& rest) {
  const char quote = rest.empty() ? '\0' : rest.front();
  if (quote != '"' && quote != '\'') {
    std::int64_t place = 0;
    const auto [end, problem] = std::from_chars(rest.data(), rest.data() + rest.size(), place);
    const auto size = static_cast<std::size_t>(end - rest.data());
    if (problem != std::errc() || !rest.substr(size).starts_with(']')) return std::nullopt;
    rest.remove_prefix(size + 1);
    return place;
  }
  std::string name;
  for (std::size_t at = 1; at < rest.size(); ++at) {
    if (rest[at] == quote) {
      if (!rest.substr(at + 1).starts_with(']')) return std::nullopt;
      rest.remove_prefix(at + 2);
      return name;
    }
    if (rest[at] == '\\' && at + 1 < rest.size()) ++at;
    name += rest[at];
  }
  return std::nullopt;
}

// Behind a dot.
std::optional<JsonPath::Step> take_name(std::string_view& rest) {
  const std::string_view name = rest.substr(0, rest.find_first_of(".["));
  if (name.empty() || name == "*") return std::nullopt;
  rest.remove_prefix(name.size());
  return std::string(name);
}

}  // namespace

std::expected<JsonPath, std::string> read_json_path(std::string_view text) {
  JsonPath path;
  std::string_view rest = text;
  if (rest == ".") return path;
  path.lists = rest.starts_with('$');
  if (path.lists) rest.remove_prefix(1);
  for (bool first = !path.lists; !rest.empty(); first = false) {
    const char mark = rest.front();
    if (mark == '.' || mark == '[') rest.remove_prefix(1);
    std::optional<JsonPath::Step> step;
    if (mark == '[') {
      step = take_bracket(rest);
    } else if (mark == '.' || first) {
      step = take_name(rest);
    }
    if (!step) {
      return std::unexpected(
          "ERR refused: '" + std::string(text) +
          "' is not a path to a single value. Use $ for the root, $.a.b or $.a[\"b c\"] for a "
          "field, or $.a[0] for an array element. To get several values, read their parent");
    }
    path.steps.push_back(*std::move(step));
  }
  return path;
}

}  // namespace capstan
