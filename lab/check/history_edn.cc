#include "lab/check/history_edn.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace capstan::lab {
namespace {

constexpr const char* kExpectedEvent = "expected PROCESS :TYPE :F VALUE";

bool is_decimal(std::string_view word) {
  return !word.empty() && word.find_first_not_of("0123456789") == std::string_view::npos;
}

class EdnParser {
 public:
  EdnParser(std::string_view text, std::size_t line) : text_(text), line_(line) {}

  std::size_t line() const { return line_; }

  // Skips white space and comments first.
  bool at_end() {
    for (bool comment = false; at_ < text_.size(); advance()) {
      comment = text_[at_] == ';' || (comment && !is_line_end(text_, at_));
      if (!comment && !std::string_view(" \t\r\n,").contains(text_[at_])) return false;
    }
    return true;
  }

  bool take(std::string_view token) {
    if (at_end() || !text_.substr(at_).starts_with(token)) return false;
    at_ += token.size();
    return true;
  }

  // Skips the values that are commented out with #_.
  Status skip_discarded(int depth = 0) {
    while (take("#_")) {
      if (const auto skipped = value(depth + 1); !skipped) return std::unexpected(skipped.error());
    }
    return {};
  }

  Result<Datum> value(int depth = 0) {
    if (depth > kDepthMax) return error_at_line(line_, "values are nested too deeply");
    if (const Status ok = skip_discarded(depth); !ok) return std::unexpected(ok.error());
    if (take("[")) return list("]", depth);
    if (take("(")) return list(")", depth);
    if (take("#{")) return list("}", depth);
    if (take("{")) return map(depth);
    if (take("\"")) return string();
    const std::string_view token = word();
    if (token.empty()) return error_at_line(line_, "expected an EDN value");
    if (token.starts_with('#') && !token.starts_with("##")) return value(depth + 1);
    return atom(token);
  }

 private:
  static constexpr int kDepthMax = 100;

  void advance() { line_ += is_line_end(text_, at_++) ? 1 : 0; }

  std::string_view word() {
    const std::size_t from = at_;
    if (text_.substr(at_).starts_with('\\')) at_ += 2;  // a character, which may be a bracket
    at_ = std::min(text_.find_first_of(" \t\r\n,;\"()[]{}", at_), text_.size());
    return text_.substr(from, at_ - from);
  }

  static Datum atom(std::string_view token) {
    if (token == "nil") return {};
    if (token == "true" || token == "false") {
      return {.type = Datum::Type::kBoolean, .text = std::string(token)};
    }
    const bool has_sign = token.starts_with('-') || token.starts_with('+');
    const bool number = is_decimal(token.substr(has_sign ? 1 : 0, 1));
    if (token.starts_with(number ? '+' : ':')) token.remove_prefix(1);
    if (number && token.ends_with('N')) token.remove_suffix(1);
    return {.type = number ? Datum::Type::kNumber : Datum::Type::kKeyword,
            .text = std::string(token)};
  }

  // Escapes stay as written: strings are only compared, and one printer wrote them all.
  Result<Datum> string() {
    const std::size_t from = at_, line = line_;
    for (bool escape = false; at_ < text_.size(); advance()) {
      if (!escape && text_[at_] == '"') {
        return Datum{.type = Datum::Type::kString,
                     .text = std::string(text_.substr(from, at_++ - from))};
      }
      escape = !escape && text_[at_] == '\\';
    }
    return error_at_line(line, "unterminated string");
  }

  Result<Datum> list(const std::string& close, int depth) {
    const std::size_t line = line_;
    Datum out{.type = Datum::Type::kList};
    while (true) {
      if (const Status ok = skip_discarded(depth); !ok) return std::unexpected(ok.error());
      if (take(close)) return out;
      if (at_end()) return error_at_line(line, "the closing " + close + " is missing");
      Result<Datum> item = value(depth + 1);
      if (!item) return item;
      out.items.push_back(std::move(*item));
    }
  }

  Result<Datum> map(int depth) {
    Result<Datum> flat = list("}", depth);
    if (!flat) return flat;
    if (flat->items.size() % 2 != 0) return error_at_line(line_, "a map key has no value");
    Datum out{.type = Datum::Type::kMap};
    for (std::size_t i = 0; i < flat->items.size(); i += 2) {
      out.items.push_back(std::move(flat->items[i + 1]));
      out.items.back().name = std::move(flat->items[i].text);
    }
    return out;
  }

  std::string_view text_;
  std::size_t at_ = 0;
  std::size_t line_;
};

std::string_view take_log_word(std::string_view& line) {
  line.remove_prefix(std::min(line.find_first_not_of(" \t"), line.size()));
  const std::string_view word = line.substr(0, line.find_first_of(" \t"));
  line.remove_prefix(word.size());
  return word;
}

// Returns the line from the process number on, or nothing if it is not a client event. The number
// starts the line or follows the name of the logger.
std::string_view log_event(std::string_view line) {
  for (std::string_view before = "-"; !line.empty();) {
    const std::string_view event = line, word = take_log_word(line);
    std::string_view rest = line;
    const std::string_view type = take_log_word(rest);
    const bool after_prefix = before == "-" || before.contains("jepsen.");
    const bool known = type == ":invoke" || type == ":ok" || type == ":fail" || type == ":info";
    if (word == ":nemesis") break;
    if (is_decimal(word) && type.starts_with(':') &&
        (after_prefix || (known && take_log_word(rest).starts_with(':')))) {
      return event;
    }
    before = word;
  }
  return {};
}

// Whether a line that log_event() rejects still resembles an event. Skipping such a line could turn
// a violation into a pass.
bool is_damaged_event(std::string_view line) {
  constexpr std::string_view kTypes[] = {"invoke", "ok", "fail", "info"};
  constexpr std::string_view kFunctions[] = {"read", "write", "cas", "get", "put"};
  if (line.contains(":nemesis")) return false;
  std::vector<std::string_view> words;
  for (std::size_t at = 0; at < line.size();) {
    const std::size_t end = std::min(line.find_first_of(" \t,:", at), line.size());
    const std::string_view word = line.substr(at, end - at);
    if (!word.empty() && word != "-") words.push_back(word);
    at = end + 1;
  }
  const auto type_then_function = [&](std::string_view one, std::string_view next) {
    return std::ranges::count(kTypes, one) > 0 && std::ranges::count(kFunctions, next) > 0;
  };
  const bool truncated =
      words.size() > 1 && words[words.size() - 2] == "jepsen.util" && is_decimal(words.back());
  return truncated || std::ranges::adjacent_find(words, type_then_function) != words.end();
}

}  // namespace

Status parse_edn_records(std::string_view text, const RecordSink& sink) {
  EdnParser parser(text, 1);
  std::string close = parser.take("[") ? "]" : parser.take("(") ? ")" : "";
  while (true) {
    if (Status ok = parser.skip_discarded(); !ok) return ok;
    if (!close.empty() && parser.take(close)) close.clear();
    if (parser.at_end()) break;
    const std::size_t line = parser.line();
    const Result<Datum> record = parser.value();
    if (!record) return std::unexpected(record.error());
    if (record->type != Datum::Type::kMap) return error_at_line(line, "expected an EDN map");
    if (Status ok = sink(*record, line); !ok) return ok;
  }
  if (!close.empty()) return error_at_line(parser.line(), "the closing " + close + " is missing");
  return {};
}

Status parse_log_records(std::string_view text, const RecordSink& sink) {
  for (std::size_t at = 0, line = 1; at < text.size(); ++line) {
    const std::size_t end = std::min(text.find_first_of("\r\n", at), text.size());
    const std::string_view whole = text.substr(at, end - at), event = log_event(whole);
    at = end + (text.substr(end).starts_with("\r\n") ? 2 : 1);
    if (event.empty() && is_damaged_event(whole)) return error_at_line(line, kExpectedEvent);
    if (event.empty()) continue;
    EdnParser parser(event, line);
    Datum record{.type = Datum::Type::kMap};
    for (const char* name : {"process", "type", "f", "value"}) {
      if (parser.at_end()) return error_at_line(line, kExpectedEvent);
      Result<Datum> field = parser.value();
      if (!field) return std::unexpected(field.error());
      field->name = name;
      record.items.push_back(std::move(*field));
    }
    if (Status ok = sink(record, line); !ok) return ok;
  }
  return {};
}

}  // namespace capstan::lab
