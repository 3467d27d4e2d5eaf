// The syntax tree that the JSON and EDN parsers pass to the history builders.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "core/util/result.h"

namespace capstan::lab {

struct Datum {
  enum class Type : std::uint8_t { kNull, kBoolean, kNumber, kString, kKeyword, kList, kMap };
  Type type = Type::kNull;
  std::string name = {};  // of a map entry
  std::string text = {};  // of a scalar; a keyword has no colon
  std::vector<Datum> items = {};

  bool is_scalar() const { return type != Type::kList && type != Type::kMap; }
  const Datum* find(std::string_view field) const {
    for (const Datum& item : items) {
      if (item.name == field) return &item;
    }
    return nullptr;
  }
};

// Receives each map of a file with the line on which it starts. An error stops the parser.
using RecordSink = std::function<Status(const Datum& record, std::size_t line)>;

inline std::unexpected<Error> error_at_line(std::size_t line, const std::string& message) {
  return fail(ErrorCode::kMalformed, "line " + std::to_string(line) + ": " + message);
}

// Whether a line ends at text[at]. LF, CRLF and CR each count once.
inline bool is_line_end(std::string_view text, std::size_t at) {
  return text[at] == '\n' || (text[at] == '\r' && !text.substr(at + 1).starts_with('\n'));
}

}  // namespace capstan::lab
