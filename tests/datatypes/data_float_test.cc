#include "datatypes/data_float.h"

#include <doctest/doctest.h>

#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <vector>

#include "core/util/random.h"

using capstan::data::float_sum;

TEST_CASE("float sum: every CPU produces the x86-64 result") {
  CHECK(float_sum("10.50", "0.1") == "10.6");
  CHECK(float_sum("5.0e3", "2.0e2") == "5200");
  CHECK(float_sum("1000", "0.1") == "1000.09999999999999998");  // 1000.1 in 128 bits
  CHECK(float_sum("18446744073709551616", "1") == "18446744073709551616");
  CHECK(!float_sum("1e4932", "1e4932"));
  CHECK(!float_sum("inf", "-inf"));
}

#ifdef __x86_64__
namespace {

std::optional<std::string> x87_sum(const std::string& left, const std::string& right) {
  const long double sum =
      std::strtold(left.c_str(), nullptr) + std::strtold(right.c_str(), nullptr);
  if (!std::isfinite(sum)) return std::nullopt;
  std::string text(5000, '\0');
  text.resize(static_cast<std::size_t>(std::snprintf(text.data(), text.size(), "%.17Lf", sum)));
  while (text.back() == '0') text.pop_back();
  if (text.back() == '.') text.pop_back();
  return text;
}

}  // namespace

TEST_CASE("float sum: agrees with the x87 unit") {
  std::vector<std::string> numbers{
      "0",           "-0",          "+.5",         "1.",
      "010",         "0x1.8p3",     "0X1e",        "0x1p-18",
      "0x3p-18",     "5e-18",       "-5e-18",      "-1e-30",
      "Infinity",    "-INF",        "1e4932",      "-1e4932",
      "1.19e4932",   "-1e-5000",    "4e-4951",     "-5e-4951",
      "-0x1p-16445", "-0x1p-16446", "-0x3p-16447", "1e99999999999999999999"};
  capstan::Rng rng{1};
  for (int i = 0; i < 120; ++i) {
    std::string number = std::to_string(rng.between(-999, 999));
    number += "." + std::to_string(rng.next() >> (i % 64));
    numbers.push_back(number + "e" + std::to_string(rng.between(-22, 22)));
  }
  for (const std::string& left : numbers) {
    for (const std::string& right : numbers) {
      REQUIRE_MESSAGE(float_sum(left, right) == x87_sum(left, right), left, " + ", right);
    }
  }
}
#endif

// 2^64 + 1 lies halfway between two values of the 80-bit format, so the last digit decides.
TEST_CASE("float sum: every digit of a very long number counts") {
  const std::string zeros(1'400'000, '0');
  CHECK(float_sum("18446744073709551617." + zeros, "0") == "18446744073709551616");
  CHECK(float_sum("18446744073709551617." + zeros + "1", "0") == "18446744073709551618");
  CHECK(float_sum("-0x10000000000000001." + zeros + "1p0", "0") == "-18446744073709551618");
  CHECK(float_sum("+" + zeros + "." + zeros + "25E1400001", "1") == "3.5");
  CHECK(float_sum("15" + zeros + "e-" + zeros + "1400001", "1") == "2.5");
  CHECK(float_sum("0x." + zeros + "8P+5600002", "0") == "2");
  CHECK(float_sum(zeros, "1") == "1");
  CHECK(float_sum("1" + zeros, "1") == std::nullopt);
}
