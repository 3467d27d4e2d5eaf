#include "lab/search/script_limits.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cmath>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "node/config/addresses.h"
#include "node/config/option_values.h"

namespace capstan::lab {
namespace {

std::string in_lower_case(std::string_view text) {
  std::string lower(text);
  for (char& c : lower) c = static_cast<char>(std::tolower(static_cast<unsigned char>(c)));
  return lower;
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

  // Omits the settings, the weights and the ranges of draws. A local counts where it is used.
  std::set<double> constants() {
    std::set<double> found;
    while (at_ < tokens_.size()) {
      if (accept("random")) {
        skip_group("(", ")");
      } else if (accept("workload")) {
        skip_group("{", "}");
      } else if (accept("local")) {
        define_locals();
      } else if (is_word_character(peek()[0]) && peek(1) == "=" && peek(2) != "=") {
        const std::string_view name = peek();
        at_ += 2;
        if (const auto value = expression()) found.insert(names_[name] = *value);
      } else if (const auto value = expression()) {
        if (peek() != "," || peek(1) != "function") found.insert(std::abs(*value));
      } else {
        ++at_;
      }
    }
    return found;
  }

 private:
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

struct ExpirySyntax {
  std::string_view word;
  std::size_t distance;  // from the word to its number
  Micros unit;           // 0: the number is a point in time
};

const ExpirySyntax* expiry_syntax(std::string_view word) {
  static constexpr ExpirySyntax kAll[] = {
      {"ex", 1, kSecond},     {"px", 1, kMillisecond},      {"exat", 1, 0},     {"pxat", 1, 0},
      {"expire", 2, kSecond}, {"pexpire", 2, kMillisecond}, {"expireat", 2, 0}, {"pexpireat", 2, 0},
      {"setex", 2, kSecond},  {"psetex", 2, kMillisecond}};
  const auto* found = std::ranges::find(kAll, in_lower_case(word), &ExpirySyntax::word);
  return found == std::end(kAll) ? nullptr : found;
}

void add_reachable_time(std::set<Micros>& times, double number, Micros unit) {
  const double time = number * static_cast<double>(unit);
  if (time > 0 && time <= static_cast<double>(ScriptLimits::kTimeMax))
    times.insert(std::llround(time));
}

// The transcript without the first command of each request.
std::string replies_in(const std::string& transcript) {
  std::string replies;
  for (const std::string& request : node::split(transcript, ';'))
    replies += request.substr(std::min(request.find(" -> "), request.size()));
  return replies;
}

}  // namespace

ScriptLimits::ScriptLimits(std::string_view source) {
  std::vector<std::string_view> tokens = source_tokens(source);
  for (const std::string_view token : tokens) {
    reads_time_ |= token == "start" || token == "finish" || token == "now";
    names_expiry_ |= expiry_syntax(token) != nullptr;
  }
  constants_ = ConstantFolder(std::move(tokens)).constants();
}

void ScriptLimits::learn(const TrialRecord& result) {
  constexpr std::size_t kWholeTranscriptMax = 200;      // a longer one can lack commands
  std::map<std::uint32_t, std::string> second_replies;  // by step
  for (const TrialOperation& op : result.operations) {
    if (!op.served()) continue;
    const bool is_cut = op.transcript.size() >= kWholeTranscriptMax;
    if (op.repetition == 1) second_replies[op.step] = replies_in(op.transcript);
    if (op.repetition == 2 &&
        (is_cut || op.sends_eval || second_replies[op.step] != replies_in(op.transcript)))
      counting_.insert(op.type);
    if (!names_expiry_) continue;
    if (is_cut || op.sends_eval || op.transcript.contains("...")) hiding_ttls_.insert(op.type);
    const std::vector<std::string> words = node::split(op.transcript, ' ');
    for (std::size_t i = 0; i < words.size(); ++i) {
      const ExpirySyntax* syntax = expiry_syntax(words[i]);
      if (syntax == nullptr || i + syntax->distance >= words.size()) continue;
      if (const auto number = leading_number(words[i + syntax->distance]);
          number && syntax->unit > 0) {
        add_reachable_time(ttls_[op.type], *number, syntax->unit);
      } else {
        hiding_ttls_.insert(op.type);
      }
    }
  }
}

std::set<std::int64_t> ScriptLimits::counts(std::uint32_t type) const {
  std::set<std::int64_t> found;
  if (!counting_.contains(type)) return found;
  for (const double number : constants_) {
    if (number >= 3 && number <= kCountMax) found.insert(std::llround(number));
  }
  return found;
}

std::set<Micros> ScriptLimits::constant_times(bool has_milliseconds) const {
  std::set<Micros> times{60 * kSecond};
  for (const double number : constants_) {
    add_reachable_time(times, number, kSecond);
    if (has_milliseconds) add_reachable_time(times, number, kMillisecond);
  }
  return times;
}

std::set<Micros> ScriptLimits::periods() const {
  return reads_time_ ? constant_times(constants_.contains(1000)) : std::set<Micros>();
}

std::set<Micros> ScriptLimits::ttls(std::uint32_t type) const {
  std::set<Micros> times;
  if (hiding_ttls_.contains(type) || (names_expiry_ && ttls_.empty())) times = constant_times(true);
  if (const auto seen = ttls_.find(type); seen != ttls_.end())
    times.insert(seen->second.begin(), seen->second.end());
  return times;
}

}  // namespace capstan::lab
