// An exact decimal number of any size: the contents of a counter (crdt/counter.h).
//
// Addition is exact, so it is associative, and replicas get the same sum in every merge order. Each
// number has one representation. An amount that is a 64-bit integer needs no memory allocation.
#pragma once

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

namespace capstan {

// How a client reads a counter (datatypes/counter_text.h). The numbers are stored.
enum class CounterKind : std::uint8_t { kInteger = 0, kFloat = 1, kScore = 2 };

class Amount {
 public:
  Amount() = default;
  Amount(std::int64_t value) : narrow_(value) {}

  // Accepts only what text() returns: no exponent, no plus sign and no redundant zero.
  static std::optional<Amount> parse(std::string_view text) {
    const std::size_t sign = text.starts_with('-') ? 1 : 0;
    if (text.size() > sign && (text[sign] != '0' || text.size() == 1)) {
      if (const std::optional<std::int64_t> value = parse_narrow(text)) return *value;
    }
    const auto [negative, whole, fraction] = split(text);
    const auto is_digits = [](std::string_view part) {
      return !part.empty() && part.find_first_not_of("0123456789") == std::string_view::npos;
    };
    if (!is_digits(whole) || (whole.size() > 1 && whole.front() == '0')) return std::nullopt;
    if (text.contains('.') && (!is_digits(fraction) || fraction.back() == '0')) return std::nullopt;
    if (negative && whole == "0" && fraction.empty()) return std::nullopt;
    return from_canonical(text);
  }

  std::string text() const { return wide_ ? *wide_ : std::to_string(narrow_); }
  bool is_integer() const { return !wide_ || !wide_->contains('.'); }
  // Returns nullopt unless the amount is a 64-bit integer.
  std::optional<std::int64_t> narrow() const {
    return wide_ ? std::nullopt : std::optional(narrow_);
  }
  // The length of text(), or 0 for a 64-bit integer.
  std::size_t wide_bytes() const { return wide_ ? wide_->size() : 0; }

  friend Amount operator+(const Amount& a, const Amount& b) {
    std::int64_t sum = 0;
    if (a.narrow() && b.narrow() && !__builtin_add_overflow(a.narrow_, b.narrow_, &sum)) return sum;
    return add_wide(a, b, false);
  }
  friend Amount operator-(const Amount& a, const Amount& b) {
    std::int64_t sum = 0;
    if (a.narrow() && b.narrow() && !__builtin_sub_overflow(a.narrow_, b.narrow_, &sum)) return sum;
    return add_wide(a, b, true);
  }
  friend bool operator==(const Amount& a, const Amount& b) {
    return a.wide_ && b.wide_ ? *a.wide_ == *b.wide_ : a.narrow() == b.narrow();
  }

 private:
  struct Parts {
    bool negative;
    std::string_view whole, fraction;
  };
  static Parts split(std::string_view text) {
    const bool negative = text.starts_with('-');
    text.remove_prefix(negative ? 1 : 0);
    const std::size_t point = std::min(text.find('.'), text.size());
    return {negative, text.substr(0, point), text.substr(std::min(point + 1, text.size()))};
  }

  static std::optional<std::int64_t> parse_narrow(std::string_view text) {
    std::int64_t value = 0;
    const auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (problem == std::errc() && end == text.data() + text.size()) return value;
    return std::nullopt;
  }

  static Amount from_canonical(std::string_view text) {
    if (const std::optional<std::int64_t> value = parse_narrow(text)) return *value;
    Amount amount;
    amount.wide_ = std::make_shared<const std::string>(text);
    return amount;
  }

  // Out of line, so that the 64-bit case of the operators is inlined.
  [[gnu::noinline]] static Amount add_wide(const Amount& a, const Amount& b, bool subtract) {
    return add_digits(a.text(), b.text(), subtract);
  }

  static Amount add_digits(std::string_view left, std::string_view right, bool subtract) {
    const Parts a = split(left), b = split(right);
    const std::size_t whole = std::max(a.whole.size(), b.whole.size()) + 1;  // with a carry
    const std::size_t width = whole + std::max(a.fraction.size(), b.fraction.size());
    const auto aligned = [&](const Parts& parts) {
      std::string digits(whole - parts.whole.size(), '0');
      digits.append(parts.whole).append(parts.fraction).resize(width, '0');
      return digits;
    };
    std::string sum = aligned(a), smaller = aligned(b);
    const bool b_negative = b.negative != subtract;
    const bool negative = sum < smaller ? b_negative : a.negative;
    if (sum < smaller) std::swap(sum, smaller);
    const int sign = a.negative == b_negative ? 1 : -1;
    int carry = 0;
    for (std::size_t i = width; i-- > 0;) {
      const int digit = (sum[i] - '0') + sign * (smaller[i] - '0') + carry;
      carry = digit < 0 ? -1 : digit / 10;
      sum[i] = static_cast<char>('0' + digit - 10 * carry);
    }
    sum.insert(whole, 1, '.');
    sum.erase(sum.find_last_not_of('0') + 1);
    if (sum.ends_with('.')) sum.pop_back();
    sum.erase(0, std::min(sum.find_first_not_of('0'), whole - 1));
    if (negative) sum.insert(0, 1, '-');
    return from_canonical(sum);  // which reads "-0" as 0
  }

  // Invariant: wide_ is null for a 64-bit integer. Otherwise narrow_ is 0.
  std::int64_t narrow_ = 0;
  std::shared_ptr<const std::string> wide_;
};

}  // namespace capstan
