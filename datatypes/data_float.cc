#include "datatypes/data_float.h"

#include <mpfr.h>

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "core/util/check.h"
#include "core/util/sliced_task.h"

namespace capstan::data {
namespace {

// The x87 extended format in MPFR's convention, where a significand lies in [0.5, 1).
constexpr mpfr_prec_t kExtendedBits = 64;
constexpr mpfr_exp_t kExtendedExponentMin = -16444;  // includes the subnormal numbers
constexpr mpfr_exp_t kExtendedExponentMax = 16384;
constexpr std::size_t kExtendedTextMax = 5000;  // the largest number has 4,933 digits

// A value that decides a rounding has fewer significant digits than this, also if it is subnormal.
constexpr std::size_t kSignificantDigitsMax = 12'000;
constexpr std::int64_t kExponentMax = 1'000'000'000'000;

std::int64_t saturated_exponent(std::string_view text) {
  std::int64_t value = 0;
  for (const char c : text) {
    if (c >= '0' && c <= '9') value = std::min(10 * value + (c - '0'), kExponentMax);
  }
  return text.starts_with('-') ? -value : value;
}

// MPFR needs more than linear time for a long number. Returns a text of bounded length that rounds
// to the same value: the leading digits, and a final 1 if any further digit is not 0.
std::string with_bounded_digits(std::string_view text) {
  if (text.size() <= kSignificantDigitsMax) return std::string(text);
  const std::size_t sign = text.starts_with('-') || text.starts_with('+') ? 1 : 0;
  const bool hex = text[sign + 1] == 'x' || text[sign + 1] == 'X';
  std::string out(text.substr(0, sign + (hex ? 2 : 0)));
  text.remove_prefix(out.size());
  const std::size_t end =
      std::min({text.find(hex ? 'p' : 'e'), text.find(hex ? 'P' : 'E'), text.size()});
  std::string digits(text.substr(0, end));
  const std::size_t point = std::min(digits.find('.'), digits.size());
  digits.erase(point, 1);
  const std::size_t first = digits.find_first_not_of('0');
  if (first == std::string::npos) return out + '0';
  out += "0." + digits.substr(first, kSignificantDigitsMax);
  if (digits.find_first_not_of('0', first + kSignificantDigitsMax) != std::string::npos) out += '1';
  const std::int64_t shift = static_cast<std::int64_t>(point) - static_cast<std::int64_t>(first);
  const std::int64_t exponent = saturated_exponent(text.substr(std::min(end + 1, text.size())));
  return out + (hex ? 'p' : 'e') + std::to_string(exponent + (hex ? 4 : 1) * shift);
}

class ExtendedFloat {
 public:
  explicit ExtendedFloat(const std::string& number) {
    const std::string text = with_bounded_digits(number);
    mpfr_init2(value_, kExtendedBits);
    mpfr_subnormalize(value_, mpfr_strtofr(value_, text.c_str(), nullptr, 0, MPFR_RNDN), MPFR_RNDN);
  }
  ~ExtendedFloat() { mpfr_clear(value_); }
  ExtendedFloat(const ExtendedFloat&) = delete;
  ExtendedFloat& operator=(const ExtendedFloat&) = delete;

  // A sum in the subnormal range is exact, so it needs no second rounding.
  void add(const ExtendedFloat& other) { mpfr_add(value_, value_, other.value_, MPFR_RNDN); }
  bool finite() const { return mpfr_number_p(value_) != 0; }

  std::string text() const {
    std::string out(kExtendedTextMax, '\0');
    const int size = mpfr_snprintf(out.data(), out.size(), "%.17RNf", value_);
    CAPSTAN_ASSERT(size > 0);
    out.resize(static_cast<std::size_t>(size));
    out.erase(out.find_last_not_of('0') + 1);
    if (out.ends_with('.')) out.pop_back();
    return out;
  }

 private:
  mpfr_t value_ = {};
};

}  // namespace

std::optional<std::string> float_sum(const std::string& left, const std::string& right) {
  SlicedTask::count_work((left.size() + right.size()) / 16);
  // The exponent range is a setting of the calling thread.
  mpfr_set_emin(kExtendedExponentMin);
  mpfr_set_emax(kExtendedExponentMax);
  ExtendedFloat sum(left);
  sum.add(ExtendedFloat(right));
  return sum.finite() ? std::optional(sum.text()) : std::nullopt;
}

}  // namespace capstan::data
