#include "core/util/escape.h"

#include <algorithm>
#include <cstdint>

namespace capstan {
namespace {

struct TextCharacter {
  std::string_view bytes;
  bool malformed = false;
  bool control = false;
};

TextCharacter take_character(std::string_view& text) {
  const std::size_t size = utf8_sequence_size(text);
  const std::string_view bytes = text.substr(0, std::max<std::size_t>(size, 1));
  text.remove_prefix(bytes.size());
  const auto first = static_cast<std::uint8_t>(bytes.front());
  const auto last = static_cast<std::uint8_t>(bytes.back());
  return {bytes, size == 0, first < 0x20 || first == 0x7f || (first == 0xc2 && last < 0xa0)};
}

// The last byte of a control character equals its code point.
void append_escape(std::string& out, std::string_view prefix, const TextCharacter& character) {
  constexpr std::string_view kDigits = "0123456789abcdef";
  const auto code = static_cast<std::uint8_t>(character.bytes.back());
  out += prefix;
  out += kDigits[code / 16U];
  out += kDigits[code % 16U];
}

}  // namespace

std::size_t utf8_sequence_size(std::string_view bytes) {
  if (bytes.empty()) return 0;
  const auto byte = [&](std::size_t i) { return static_cast<std::uint8_t>(bytes[i]); };
  const std::uint8_t lead = byte(0);
  if (lead < 0x80) return 1;
  const std::size_t size = 2U + (lead >= 0xe0 ? 1U : 0U) + (lead >= 0xf0 ? 1U : 0U);
  if (lead < 0xc2 || lead > 0xf4 || size > bytes.size()) return 0;
  for (std::size_t i = 1; i < size; ++i) {
    if ((byte(i) & 0xc0) != 0x80) return 0;
  }
  if (lead == 0xe0 && byte(1) < 0xa0) return 0;  // overlong
  if (lead == 0xed && byte(1) > 0x9f) return 0;  // surrogate
  if (lead == 0xf0 && byte(1) < 0x90) return 0;  // overlong
  if (lead == 0xf4 && byte(1) > 0x8f) return 0;  // above U+10FFFF
  return size;
}

std::string escape_controls(std::string_view bytes, std::string_view keep) {
  std::string out;
  while (!bytes.empty()) {
    const TextCharacter next = take_character(bytes);
    if (next.malformed || (next.control && !keep.contains(next.bytes))) {
      append_escape(out, next.bytes.size() == 1 ? "\\x" : "\\u00", next);
    } else {
      out += next.bytes;
    }
  }
  return out;
}

std::string quote_json(std::string_view bytes) {
  std::string out = "\"";
  while (!bytes.empty()) {
    const TextCharacter next = take_character(bytes);
    if (next.malformed) {
      out += "\\ufffd";
    } else if (next.bytes == "\n") {
      out += "\\n";
    } else if (next.control) {
      append_escape(out, "\\u00", next);
    } else {
      if (next.bytes == "\"" || next.bytes == "\\") out += '\\';
      out += next.bytes;
    }
  }
  out += '"';
  return out;
}

// The format has only three of JSON's escapes: backslash, quote and line feed.
std::string metric_label(std::string_view name, std::string_view value) {
  return std::string(name) + "=" + quote_json(escape_controls(value, "\n"));
}

}  // namespace capstan
