#include "net/http/json_limits.h"

#include <algorithm>
#include <array>
#include <string>

namespace capstan::net {

namespace {

// protobuf's parser also accepts strings in single quotes.
bool is_json_quote(char c) { return c == '"' || c == '\''; }

// The position of the quote that closes the string at `open`, or the size of the text.
std::size_t json_string_end(ByteView text, std::size_t open) {
  for (std::size_t at = open; (at = text.find(text[open], at + 1)) != ByteView::npos;) {
    const std::size_t backslashes = at - 1 - text.find_last_not_of('\\', at - 1);
    if (backslashes % 2 == 0) return at;
  }
  return text.size();
}

Status json_limit_error(std::size_t limit, const char* unit) {
  return fail(ErrorCode::kTooLarge,
              "the JSON body exceeds the limit of " + std::to_string(limit) + ' ' + unit);
}

}  // namespace

Status check_json_limits(ByteView text) {
  std::array<std::uint16_t, kJsonBodyDepthMax + 1> fields{};  // by depth
  std::size_t depth = 0;
  std::size_t elements = 0;
  std::size_t messages = 0;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const char c = text[at];
    if (is_json_quote(c)) {
      at = json_string_end(text, at);
    } else if (c == '{' || c == '[') {
      if (depth == 0 && ++messages > kJsonBodyMessagesMax)
        return json_limit_error(kJsonBodyMessagesMax, "messages");
      if (++depth > kJsonBodyDepthMax) return json_limit_error(kJsonBodyDepthMax, "nesting levels");
      fields[depth] = 0;
      ++elements;
    } else if ((c == '}' || c == ']') && depth > 0) {
      --depth;
    } else if (c == ',') {
      ++elements;
    } else if (c == ':' && ++fields[depth] > kJsonBodyFieldsMax) {
      return json_limit_error(kJsonBodyFieldsMax, "fields per object");
    }
    if (elements > kJsonBodyElementsMax) return json_limit_error(kJsonBodyElementsMax, "elements");
  }
  return {};
}

ByteView take_json_message(ByteView& text) {
  std::size_t at = 0;
  for (std::ptrdiff_t depth = 0; at < text.size(); ++at) {
    if (is_json_quote(text[at])) {
      at = json_string_end(text, at);
    } else if (text[at] == '{') {
      ++depth;
    } else if (text[at] == '}' && --depth == 0) {
      break;
    }
  }
  const ByteView message = text.substr(0, at + 1);
  text.remove_prefix(std::min(text.find_first_not_of(" \t\r\n", message.size()), text.size()));
  return message;
}

}  // namespace capstan::net
