#include "datatypes/counter_text.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "datatypes/data_float.h"
#include "datatypes/element.h"

namespace capstan::data {
namespace {

// A binary fraction with n bits has n decimals, so the conversion is exact.
std::optional<Amount> amount_of_double(double value) {
  constexpr int kFractionBits = 52, kDecimalsMax = 1074;
  if (!std::isfinite(value)) return std::nullopt;
  const int decimals =
      std::trunc(value) == value ? 0 : std::min(kFractionBits - std::ilogb(value), kDecimalsMax);
  std::array<char, kDecimalsMax + 32> digits;
  std::string_view text(digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(),
                                                     value, std::chars_format::fixed, decimals)
                                           .ptr);
  if (decimals > 0) text = text.substr(0, text.find_last_not_of('0') + 1);
  return Amount::parse(text);
}

double nearest_double(const Amount& amount) {
  const std::optional<std::int64_t> narrow = amount.narrow();
  return narrow ? static_cast<double>(*narrow) : score_of(amount.text()).value_or(0);
}

}  // namespace

std::optional<Amount> exact_value(const std::string& text, CounterKind kind) {
  if (kind != CounterKind::kScore) {
    std::optional<Amount> whole = Amount::parse(text);
    if (whole && whole->is_integer()) return whole;
  }
  const std::optional<double> score = score_of(text);
  if (!score || kind == CounterKind::kInteger) return std::nullopt;
  if (kind == CounterKind::kScore) return amount_of_double(*score);
  const std::optional<std::string> rounded = float_sum(text, "0");
  if (!rounded) return std::nullopt;
  return *rounded == "-0" ? Amount() : Amount::parse(*rounded);
}

std::string counter_text(const std::string& base, const Amount& increments, CounterKind kind,
                         bool is_score) {
  if (kind != CounterKind::kScore && base == std::string_view("0")) return increments.text();
  if (const std::optional<Amount> exact = exact_value(base, kind)) {
    const Amount sum = *exact + increments;
    return kind == CounterKind::kScore ? score_text(nearest_double(sum)) : sum.text();
  }
  if (kind != CounterKind::kInteger) return base;
  if (!is_score) return counter_text(base, increments, CounterKind::kFloat);
  const std::optional<double> score = score_of(base);
  return score ? score_text(*score + nearest_double(increments)) : base;
}

}  // namespace capstan::data
