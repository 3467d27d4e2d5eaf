#include "datatypes/element.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/util/random.h"

namespace capstan {

using namespace std::string_literals;

TEST_CASE("element: scores are written as by printf and read as by strtod") {
  Rng rng(1);
  std::vector<double> scores{0, 1, -3, 0.1, 1e-5, 1e16, 1e17, 1e21, 5e-324, HUGE_VAL, -HUGE_VAL};
  for (int i = 0; i < 2000; ++i) scores.push_back(std::bit_cast<double>(rng.next()));
  for (const double score : scores) {
    if (std::isnan(score)) continue;
    std::array<char, 32> text;
    std::snprintf(text.data(), text.size(), "%.17g", score);
    CHECK(score_text(score) == std::string(text.data()));
    CHECK(score_of(text.data()) == score);
  }
  for (const char* text : {"+1", "0x10", "1e999", "1e-999", ".5", "5.", "Infinity", "+inf"}) {
    CHECK(score_of(text) == std::strtod(text, nullptr));
  }
  for (const char* text : {"nan", "-nan(1)", "1e", "1 ", "-", "."}) CHECK(!score_of(text));
}

TEST_CASE("element: names are read back, and stand in the order of their keys") {
  std::vector<std::string> keys{"",  "\0"s,  "\0\0"s, "\0\1"s, "\0\xff"s,
                                "a", "a\0"s, "a\0b"s, "ab",    "b"};
  REQUIRE(std::ranges::is_sorted(keys));
  std::vector<std::string> names;
  for (const std::string& key : keys) {
    for (const DataType type : kDataTypes) {
      names.push_back(collection_name(key, type));
      const Collection back = collection_of(names.back() + "\0\1 element"s);
      CHECK(back.key == key);
      CHECK(back.type == type);
      CHECK(names.back() >= collections_from(key));
      CHECK(is_element(names.back()));
    }
  }
  CHECK(std::ranges::is_sorted(names));
  // From a key on, nothing of the keys before it is found.
  for (std::size_t i = 1; i < keys.size(); ++i) {
    CHECK(collection_name(keys[i - 1], DataType::kSet) < collections_from(keys[i]));
  }
}

TEST_CASE("element: tallies and orders follow the elements") {
  MemoryBase base;
  Table table(base);
  const std::string one = collection_name("one", DataType::kSet);
  const std::string two = collection_name("two", DataType::kSortedSet);
  const auto changes = [&](const std::string& name, std::optional<std::string> was,
                           std::optional<std::string> is) {
    element_changed(table, name, was, is);
  };
  for (const char* element : {"a", "b", ""}) changes(one + element, {}, "");
  changes(two + "a", {}, "1.5");
  CHECK(tally_of(table, one) == 3);
  CHECK(collections(table) == 2);
  changes(one + "a", "", {});
  CHECK(tally_of(table, one) == 2);

  const auto in_order = [&] {
    std::string all;
    table.scan(Space::kOrder, two, {}, [&](ByteView name, ByteView) {
      const Ordered at = read_order(name, two);
      all += std::string(at.element) + "=" + score_text(at.score) + " ";
      return true;
    });
    return all;
  };
  changes(two + "b", {}, "-inf");
  changes(two + "c", {}, "-2");
  changes(two + "d", {}, "inf");
  changes(two + "e", {}, "-0");
  changes(two + "f", {}, "0");
  changes(two + "a", "1.5", "-2.5");
  CHECK(in_order() == "b=-inf a=-2.5 c=-2 e=0 f=0 d=inf ");
  for (const char* gone : {"a=-2.5", "b=-inf", "c=-2", "d=inf", "e=-0", "f=0"}) {
    changes(two + gone[0], gone + 2, {});
  }
  CHECK(in_order().empty());
  CHECK(tally_of(table, two) == 0);
  CHECK(collections(table) == 1);
}

}  // namespace capstan
