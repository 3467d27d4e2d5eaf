#include "core/util/huge_pages.h"

#include <doctest/doctest.h>

#include <bit>
#include <cstdint>
#include <numeric>

namespace capstan {
namespace {

TEST_CASE("huge pages: a vector keeps its contents and alignment as it passes 2 MiB") {
  HugeVector<std::uint64_t> numbers;
  constexpr std::uint64_t kCount = kHugePageBytes / 3;
  for (std::uint64_t i = 0; i < kCount; ++i) {
    numbers.push_back(i);
    if (i == 100) CHECK(std::bit_cast<std::uintptr_t>(numbers.data()) % 64 == 0);
  }
  numbers.shrink_to_fit();  // not a multiple of the page size
  CHECK(std::bit_cast<std::uintptr_t>(numbers.data()) % kHugePageBytes == 0);
  CHECK(std::reduce(numbers.begin(), numbers.end()) == kCount * (kCount - 1) / 2);
}

}  // namespace
}  // namespace capstan
