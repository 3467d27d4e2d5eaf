#include "lab/search/script_constants.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "lab/run/script_numbers.h"

namespace capstan::lab {
namespace {

bool is_time_word(std::string_view token) {
  return token == "start" || token == "finish" || token == "now";
}

bool is_word_character(char c) {
  return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_';
}

std::optional<double> leading_number(std::string_view text) {
  if (text.empty() || text[0] < '0' || text[0] > '9') return std::nullopt;
  double value = 0;
  std::from_chars(text.begin(), text.end(), value);
  return value;
}

// Omits comments. Strings are split too, because they hold arguments and the scripts of EVAL.
std::vector<std::string_view> source_tokens(std::string_view source) {
  std::vector<std::string_view> tokens;
  char quote = 0;
  for (std::size_t size = 1; !source.empty(); size = 1) {
    const char first = source[0];
    if (quote == 0 && source.starts_with("--")) {
      size = source.find(source.starts_with("--[[") ? "]]" : "\n");
    } else if (first == '\\') {
      size = 2;
    } else if (first > ' ') {
      const bool is_number = leading_number(source).has_value();
      while (is_word_character(first) && size < source.size() &&
             (is_word_character(source[size]) || (is_number && source[size] == '.')))
        ++size;
      tokens.push_back(source.substr(0, size));
    }
    if (first == quote || first == '\n') {
      quote = 0;
    } else if (quote == 0 && (first == '"' || first == '\'')) {
      quote = first;
    }
    source.remove_prefix(std::min(size, source.size()));
  }
  return tokens;
}

// Evaluates the arithmetic on numbers and named numbers, such as `15 * MINUTE`.
class ConstantFolder {
 public:
  explicit ConstantFolder(std::vector<std::string_view> tokens) : tokens_(std::move(tokens)) {}

  ScriptConstants constants() {
    ScriptConstants found{.reads_time = std::ranges::any_of(tokens_, is_time_word),
                          .names_expiry = std::ranges::any_of(tokens_, is_expiry_word)};
    while (at_ < tokens_.size()) {
      const std::size_t start = at_;
      if (accept("random")) {
        skip_group("(", ")");
        if (accept("+")) expression();  // an offset belongs to the range
      } else if (accept("workload")) {
        skip_group("{", "}");
      } else if (accept("local")) {
        define_locals();
      } else if (is_word_character(peek()[0]) && peek(1) == "=" && peek(2) != "=") {
        const std::string_view name = peek();
        at_ += 2;
        if (const auto value = expression()) found.all.insert(names_[name] = *value);
      } else if (const auto value = expression()) {
        const bool is_offset = peek() == "+" && peek(3) == "random";
        if (!is_offset && (peek() != "," || peek(1) != "function"))
          add(std::abs(*value), start, found);
      } else {
        ++at_;
      }
    }
    return found;
  }

 private:
  // The value spans the tokens from `start` to the current one.
  void add(double value, std::size_t start, ScriptConstants& found) const {
    constexpr std::size_t kDistanceMax = 9;
    const auto before = [&](std::size_t count) {
      return count <= start ? tokens_[start - count] : " ";
    };
    found.all.insert(value);
    for (std::size_t count = 1; count <= kDistanceMax; ++count) {
      const std::string_view word = before(count);
      if (std::set<std::string_view>{"and", "or", "if", "then", "return", "local"}.contains(word))
        break;
      if ((is_time_word(word) && count <= 6) || is_expiry_word(word)) {
        found.times.insert(value);
        return;
      }
      if (word == ")" && before(count + 1) != "(") break;  // the time is an argument of a call
      if (word == "]" && before(count + 3) != "KEYS") break;
    }
    constexpr std::string_view kOrder = "<>";
    if (kOrder.contains(before(before(1) == "=" ? 2 : 1)) || kOrder.contains(peek()))
      found.compared.insert(value);
  }

  std::string_view peek(std::size_t ahead = 0) const {
    return at_ + ahead < tokens_.size() ? tokens_[at_ + ahead] : " ";
  }
  bool accept(std::string_view token) {
    if (peek() != token) return false;
    ++at_;
    return true;
  }
  void skip_group(std::string_view open, std::string_view close) {
    for (int depth = accept(open) ? 1 : 0; depth > 0 && at_ < tokens_.size(); ++at_) {
      if (peek() == open) ++depth;
      if (peek() == close) --depth;
    }
  }
  void define_locals() {
    std::vector<std::string_view> names;
    for (; names.empty() || accept(","); ++at_) names.push_back(peek());
    for (std::size_t i = 0; i < names.size() && accept(i == 0 ? "=" : ","); ++i) {
      if (const auto value = expression()) names_[names[i]] = *value;
    }
  }

  // These two consume nothing if they fail.
  std::optional<double> operand(int depth) {
    constexpr int kDepthMax = 16;
    const std::size_t start = at_;
    if (depth < kDepthMax && accept("(")) {
      if (const auto value = expression(0, depth + 1); value && accept(")")) return value;
      at_ = start;
      return std::nullopt;
    }
    while (peek(1) == "." && peek(2) != "." && is_word_character(peek()[0])) at_ += 2;  // a field
    const auto named = names_.find(peek());
    const auto value = named == names_.end() ? leading_number(peek()) : named->second;
    at_ = value ? at_ + 1 : start;
    return value;
  }
  std::optional<double> expression(std::size_t precedence = 0, int depth = 0) {
    constexpr std::string_view kOperators[] = {"+-", "*/", "^"};
    if (precedence == std::size(kOperators)) return operand(depth);
    std::optional<double> left = expression(precedence + 1, depth);
    while (left && kOperators[precedence].contains(peek())) {
      const std::size_t start = at_++;
      const auto right = expression(precedence + 1, depth);
      const double value = right ? calculate(*left, tokens_[start][0], *right) : HUGE_VAL;
      if (!std::isfinite(value)) {
        at_ = start;
        break;
      }
      left = value;
    }
    return left;
  }
  static double calculate(double left, char sign, double right) {
    if (sign == '+') return left + right;
    if (sign == '-') return left - right;
    if (sign == '*') return left * right;
    return sign == '/' ? left / right : std::pow(left, right);
  }

  const std::vector<std::string_view> tokens_;
  std::size_t at_ = 0;
  std::map<std::string_view, double> names_;
};

// Lua attributes jumps and the final return to lines such as `end)` and `else`.
bool has_statement(std::string_view line) {
  if (line.contains("-- unreachable")) return false;
  line = line.substr(0, line.find("--"));
  for (std::size_t at = 0;
       (at = line.find_first_not_of(" \t\r),;}", at)) != std::string_view::npos;) {
    const std::size_t end = std::min(line.find_first_of(" \t\r),;}", at), line.size());
    const std::string_view word = line.substr(at, end - at);
    if (word != "end" && word != "else") return true;
    at = end;
  }
  return false;
}

}  // namespace

// A line ends as in Lua, with LF, CR or CRLF.
std::set<std::uint32_t> statement_lines(std::string_view script) {
  std::set<std::uint32_t> lines;
  for (std::uint32_t number = 1; !script.empty(); ++number) {
    const std::size_t end = std::min(script.find_first_of("\r\n"), script.size());
    if (has_statement(script.substr(0, end))) lines.insert(number);
    script.remove_prefix(std::min(script.size(), end + (script.substr(end, 2) == "\r\n" ? 2 : 1)));
  }
  return lines;
}

ScriptConstants script_constants(std::string_view source) {
  return ConstantFolder(source_tokens(source)).constants();
}

}  // namespace capstan::lab
