#include "datatypes/data_float.h"

#include <mpfr.h>

#include "core/util/check.h"

namespace capstan::data {
namespace {

// The x87 extended format in MPFR's convention, where a significand lies in [0.5, 1).
constexpr mpfr_prec_t kExtendedBits = 64;
constexpr mpfr_exp_t kExtendedExponentMin = -16444;  // includes the subnormal numbers
constexpr mpfr_exp_t kExtendedExponentMax = 16384;
constexpr std::size_t kExtendedTextMax = 5000;  // the largest number has 4,933 digits

class ExtendedFloat {
 public:
  explicit ExtendedFloat(const std::string& text) {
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
  // The exponent range is a setting of the calling thread.
  mpfr_set_emin(kExtendedExponentMin);
  mpfr_set_emax(kExtendedExponentMax);
  ExtendedFloat sum(left);
  sum.add(ExtendedFloat(right));
  return sum.finite() ? std::optional(sum.text()) : std::nullopt;
}

}  // namespace capstan::data
