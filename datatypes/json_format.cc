#include "datatypes/json_format.h"

#include "core/util/sliced_task.h"

namespace capstan::data {

std::optional<std::string> JsonFormat::apply(ByteView compact) const {
  std::string text;
  std::size_t depth = 0;
  const auto fits = [&] { return text.size() <= compact.size() + kAddedBytesMax; };
  const auto break_line = [&] {
    text += newline;
    for (std::size_t i = 0; i < depth && fits(); ++i) text += indent;
    SlicedTask::count_work();
  };
  bool in_string = false;
  for (std::size_t at = 0; at < compact.size() && fits(); ++at) {
    const char c = compact[at];
    if (const ByteView two = compact.substr(at, 2); c == '\\' || two == "[]" || two == "{}") {
      text += two;
      ++at;
      continue;
    }
    if (c == '"') in_string = !in_string;
    if (!in_string && (c == ']' || c == '}')) {
      --depth;
      break_line();
    }
    text += c;
    if (in_string) continue;
    if (c == '[' || c == '{') ++depth;
    if (c == '[' || c == '{' || c == ',') break_line();
    if (c == ':') text += space;
  }
  if (!fits()) return std::nullopt;
  return text;
}

}  // namespace capstan::data
