#include "net/service/json_text.h"

#include <array>
#include <cstdint>

#include "core/util/escape.h"

namespace capstan::net {

namespace {

constexpr char kAlphabet[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

constexpr int value_of(char c) {
  if (c >= 'A' && c <= 'Z') return c - 'A';
  if (c >= 'a' && c <= 'z') return c - 'a' + 26;
  if (c >= '0' && c <= '9') return c - '0' + 52;
  if (c == '+' || c == '-') return 62;
  if (c == '/' || c == '_') return 63;
  return -1;
}

constexpr auto kBase64Values = [] {
  std::array<std::int8_t, 256> values{};
  for (std::size_t c = 0; c < values.size(); ++c) {
    values[c] = static_cast<std::int8_t>(value_of(static_cast<char>(c)));
  }
  return values;
}();

}  // namespace

bool is_utf8(ByteView bytes) {
  for (std::size_t at = 0; at < bytes.size();) {
    const std::size_t size = utf8_sequence_size(bytes.substr(at));
    if (size == 0) return false;
    at += size;
  }
  return true;
}

std::string base64_encoded(ByteView bytes) {
  std::string out;
  out.reserve((bytes.size() + 2) / 3 * 4);
  for (std::size_t at = 0; at < bytes.size(); at += 3) {
    std::uint32_t group = 0;
    for (std::size_t i = 0; i < 3; ++i) {
      group =
          (group << 8) | (at + i < bytes.size() ? static_cast<std::uint8_t>(bytes[at + i]) : 0u);
    }
    for (std::size_t i = 0; i < 4; ++i) {
      const bool padding = at + i > bytes.size();
      out.push_back(padding ? '=' : kAlphabet[(group >> (18 - 6 * i)) & 63]);
    }
  }
  return out;
}

std::optional<std::string> base64_decoded(std::string_view text) {
  text = text.substr(0, text.find_last_not_of("=\r\n") + 1);
  std::string out(text.size() / 4 * 3 + 2, '\0');
  char* end = out.data();
  std::uint32_t bits = 0;
  int held = 0;
  for (char c : text) {
    const int value = kBase64Values[static_cast<unsigned char>(c)];
    if (value < 0 && (c == '\r' || c == '\n')) continue;
    if (value < 0) return std::nullopt;
    bits = (bits << 6) | static_cast<std::uint32_t>(value);
    held += 6;
    if (held >= 8) {
      held -= 8;
      *end++ = static_cast<char>(bits >> held);
    }
  }
  if (held == 6) return std::nullopt;  // one character is less than a byte
  out.resize(static_cast<std::size_t>(end - out.data()));
  return out;
}

}  // namespace capstan::net
