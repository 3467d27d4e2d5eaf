// Recognizes the format of a history and parses JSON. Histories may have millions of lines, so this
// file uses simdjson.
#include <simdjson.h>

#include <algorithm>
#include <charconv>
#include <string>
#include <utility>

#include "lab/check/history_edn.h"
#include "lab/check/history_file.h"
#include "lab/check/history_jepsen.h"
#include "lab/check/history_native.h"

namespace capstan::lab {
namespace {

// Reuses the memory of `to`.
void copy_json(simdjson::dom::element from, Datum& to) {
  using simdjson::dom::element_type;
  std::size_t count = 0;
  const auto add_item = [&](std::string_view name, simdjson::dom::element value) {
    if (count == to.items.size()) to.items.emplace_back();
    to.items[count].name = name;
    copy_json(value, to.items[count++]);
  };
  const auto set_number = [&](auto... number) {
    char digits[400];  // fits any double in fixed notation
    to.type = Datum::Type::kNumber;
    to.text.assign(digits, std::to_chars(digits, std::end(digits), number...).ptr);
  };
  to.text.clear();
  switch (from.type()) {
    case element_type::OBJECT:
      to.type = Datum::Type::kMap;
      for (const auto field : simdjson::dom::object(from)) add_item(field.key, field.value);
      break;
    case element_type::ARRAY:
      to.type = Datum::Type::kList;
      for (const auto item : simdjson::dom::array(from)) add_item("", item);
      break;
    case element_type::STRING:
      to.type = Datum::Type::kString;
      to.text = from.get_string().value();
      break;
    case element_type::INT64:
      set_number(from.get_int64().value());
      break;
    case element_type::UINT64:
      set_number(from.get_uint64().value());
      break;
    case element_type::DOUBLE:
      set_number(from.get_double().value(), std::chars_format::fixed);
      break;
    case element_type::BOOL:
      to.type = Datum::Type::kBoolean;
      to.text = from.get_bool().value() ? "true" : "false";
      break;
    default:
      to.type = Datum::Type::kNull;
  }
  to.items.resize(count);
}

// Returns the position of the brace that closes the object at `at`, or npos. Advances `line`.
std::size_t closing_brace(std::string_view text, std::size_t at, std::size_t& line) {
  for (std::size_t depth = 0; at < text.size(); ++at) {
    if (text[at] == '"') {
      while (++at < text.size() && text[at] != '"') at += text[at] == '\\' ? 1 : 0;
    } else if (text[at] == '{') {
      ++depth;
    } else if (text[at] == '}') {
      if (--depth == 0) return at;
    } else if (is_line_end(text, at)) {
      ++line;
    }
  }
  return std::string_view::npos;
}

// Parses a sequence of objects in any layout, which may be enclosed in an array.
Status parse_json_records(std::string_view text, const RecordSink& sink) {
  simdjson::dom::parser parser;
  Datum record;
  bool in_array = false;
  std::size_t line = 1;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (is_line_end(text, at)) ++line;
    if (std::string_view(" \t\r\n,").contains(text[at])) continue;
    if (in_array ? text[at] == ']' && record.type == Datum::Type::kMap : text[at] == '[') {
      in_array = !in_array;
      continue;
    }
    const std::size_t first_line = line, from = at;
    at = text[at] == '{' ? closing_brace(text, at, line) : std::string_view::npos;
    if (at == std::string_view::npos) return error_at_line(first_line, "expected a JSON object");
    const std::string_view object = text.substr(from, at + 1 - from);
    const bool needs_padding = text.size() - at <= simdjson::SIMDJSON_PADDING;
    simdjson::dom::element parsed;
    if (const auto error = parser.parse(object.data(), object.size(), needs_padding).get(parsed)) {
      std::string why = simdjson::error_message(error);
      if (why.ends_with('.')) why.pop_back();
      return error_at_line(first_line, "invalid JSON: " + why);
    }
    copy_json(parsed, record);
    if (Status ok = sink(record, first_line); !ok) return ok;
  }
  if (in_array) return error_at_line(line, "the closing ] is missing");
  return {};
}

struct HistorySyntax {
  std::string_view jepsen_format;
  Status (*parse)(std::string_view text, const RecordSink& sink);
};

HistorySyntax syntax_of(std::string_view text) {
  const auto first_not_of = [&](const char* skipped) {
    const std::size_t at = text.find_first_not_of(skipped);
    return at == std::string_view::npos ? std::string_view() : text.substr(at);
  };
  const std::string_view start = first_not_of(" \t\r\n[(");
  if (start.starts_with(';') || start.starts_with("#jepsen") || start.starts_with("#knossos") ||
      start.starts_with("#_") ||
      (start.starts_with('{') && first_not_of(" \t\r\n[({").starts_with(':'))) {
    return {"jepsen-edn", parse_edn_records};
  }
  if (!start.starts_with('{') && (text.contains(" :invoke") || text.contains("\t:invoke"))) {
    return {"jepsen-log", parse_log_records};
  }
  return {"jepsen-json", parse_json_records};
}

}  // namespace

Result<HistoryFile> read_history(std::string_view text) {
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  if (text.substr(0, 4).contains('\0')) {
    return error_at_line(1, "the file is UTF-16 or binary; save it as UTF-8 text");
  }
  const HistorySyntax syntax = syntax_of(text);
  NativeHistoryBuilder native;
  JepsenHistoryBuilder jepsen;
  bool is_jepsen = syntax.parse != parse_json_records, first = true;
  const Status parsed = syntax.parse(text, [&](const Datum& record, std::size_t line) {
    if (std::exchange(first, false) && record.find("op") == nullptr) {
      is_jepsen = is_jepsen || record.find("f") != nullptr || record.find("process") != nullptr;
    }
    return is_jepsen ? jepsen.add(record, line) : native.add(record, line);
  });
  if (!parsed) return std::unexpected(parsed.error());
  HistoryFile file = is_jepsen ? std::move(jepsen).finish() : std::move(native).finish();
  file.format = is_jepsen ? syntax.jepsen_format : "capstan";
  return file;
}

}  // namespace capstan::lab
