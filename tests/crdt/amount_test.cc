#include "crdt/amount.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <string>

#include "core/util/random.h"

namespace capstan {
namespace {

__extension__ using Billionths = __int128;

std::string text_of_billionths(Billionths value) {
  std::string digits;
  for (Billionths rest = value < 0 ? -value : value; rest != 0 || digits.size() < 10; rest /= 10) {
    digits.insert(0, 1, static_cast<char>('0' + rest % 10));
  }
  digits.insert(digits.size() - 9, ".");
  while (digits.ends_with('0')) digits.pop_back();
  if (digits.ends_with('.')) digits.pop_back();
  return (value < 0 ? "-" : "") + digits;
}

// Zeros and nines are common, so that carries run far.
Billionths draw_billionths(Rng& rng) {
  if (rng.below(8) == 0) return (Billionths{INT64_MAX} + rng.below(3) - 1) * 1'000'000'000;
  Billionths value = 0;
  const std::uint64_t zeros = rng.below(2) * 9;
  for (std::uint64_t digits = rng.below(25); digits > 0; --digits) {
    value = value * 10 + (rng.below(2) == 0 ? rng.below(2) * 9 : rng.below(10));
  }
  for (std::uint64_t i = 0; i < zeros; ++i) value *= 10;
  return rng.below(2) == 0 ? value : -value;
}

TEST_CASE("amount: sums and differences equal those of fixed-point integers") {
  Rng rng{1};
  const auto amount = [](Billionths value) {
    return Amount::parse(text_of_billionths(value)).value();
  };
  for (int round = 0; round < 20'000; ++round) {
    const Billionths a = draw_billionths(rng), b = round % 50 == 0 ? -a : draw_billionths(rng);
    REQUIRE((amount(a) + amount(b)).text() == text_of_billionths(a + b));
    REQUIRE((amount(a) - amount(b)).text() == text_of_billionths(a - b));
    REQUIRE((amount(a) + amount(b) - amount(b) == amount(a)));
  }
}

TEST_CASE("amount: each number has one text") {
  for (const char* text :
       {"", "-", "-0", "00", "01", "+1", "1.", ".5", "1.0", "1.50", "1e3", " 1", "1.2.3", "--1"}) {
    CAPTURE(text);
    CHECK(!Amount::parse(text));
  }
  CHECK(Amount::parse("-9223372036854775808").value().narrow() == INT64_MIN);
  CHECK(!Amount::parse("9223372036854775808").value().narrow());
  CHECK((Amount(0) - INT64_MIN).text() == "9223372036854775808");
}

}  // namespace
}  // namespace capstan
