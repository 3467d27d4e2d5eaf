#include "lab/program/test_timeline.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <vector>

#include "core/util/random.h"

namespace capstan::lab {
namespace {

// A suite with unreported time before, between and after its tests, and rounded durations.
struct GeneratedSuite {
  GeneratedSuite(std::uint64_t seed, Micros resolution) {
    Rng rng{seed};
    const auto up_to = [&](Micros most) {
      return static_cast<Micros>(rng.below(static_cast<std::uint64_t>(most) + 1));
    };
    end = up_to(kSecond);
    for (std::size_t test = 0; test < 40; ++test) {
      const Micros start = end;
      for (Micros left = up_to(5); left > 0; --left) {
        const Micros pause = up_to(100) == 0  ? 2 * kSecond
                             : up_to(10) == 0 ? 50 * kMillisecond
                                              : 500;
        end += 100 + up_to(pause);
        requests.push_back({end, end + resolution + 4 * kMillisecond + up_to(2 * kMillisecond)});
        owners.push_back(test);
        end = requests.back().end;
      }
      end += 100 + up_to(500);
      const bool fails = up_to(5) == 0;
      tests.push_back({.outcome = fails ? TestCase::Outcome::kFailed : TestCase::Outcome::kPassed,
                       .duration = (end - start + resolution / 2) / resolution * resolution});
      end += up_to(fails ? 80 * kMillisecond : kMillisecond);
    }
    end += up_to(kSecond);
  }

  std::vector<TestCase> tests;
  std::vector<TimeSpan> requests;
  std::vector<std::size_t> owners;  // by request
  Micros end = 0;
};

TEST_CASE("test timeline: at least 95 % of the requests are assigned to their own test") {
  for (const Micros resolution : {kMillisecond, 10 * kMillisecond}) {
    std::size_t right = 0, all = 0;
    for (std::uint64_t seed = 1; seed <= 10; ++seed) {
      const GeneratedSuite suite(seed, resolution);
      const auto spans = place_tests(suite.tests, suite.requests, {}, suite.end);
      REQUIRE(spans);
      for (std::size_t i = 0; i < suite.requests.size(); ++i, ++all)
        right +=
            test_of(spans.value_or(std::vector<TimeSpan>()), suite.requests[i]) == suite.owners[i];
    }
    CAPTURE(resolution);
    CHECK(100 * right >= 95 * all);
  }
}

TEST_CASE("test timeline: the test of a request is always among the possible ones") {
  for (std::uint64_t seed = 1; seed <= 50; ++seed) {
    const GeneratedSuite suite(seed, seed % 2 == 0 ? kMillisecond : 10 * kMillisecond);
    const PossibleTests possible(suite.tests, suite.end);
    for (std::size_t i = 0; i < suite.requests.size(); ++i) {
      const std::vector<std::size_t> tests = possible.of(suite.requests[i]);
      CHECK(std::ranges::count(tests, suite.owners[i]) == 1);
      CHECK(tests.size() < suite.tests.size());
    }
  }
}

TEST_CASE("test timeline: parallel tests and tests without durations have none") {
  CHECK(!place_tests({{.duration = kSecond}, {.duration = kSecond}}, {}, {}, kSecond + 1));
  CHECK(!place_tests({{.duration = -1}}, {}, {}, kSecond));
}

TEST_CASE("test timeline: failed tests return to their place, unless the order was shuffled") {
  const auto ordered = [](std::string_view ids, char failed) {
    std::vector<TestCase> tests;
    for (const char id : ids) {
      tests.push_back(
          {.id = {id},
           .outcome = id == failed ? TestCase::Outcome::kFailed : TestCase::Outcome::kPassed});
    }
    restore_test_order(tests, {"a", "b", "c"});
    std::string result;
    for (const TestCase& test : tests) result += test.id;
    return result;
  };
  CHECK(ordered("bac", 'b') == "abc");
  CHECK(ordered("caxb", 'c') == "axbc");
  CHECK(ordered("cba", 'b') == "cba");
}

}  // namespace
}  // namespace capstan::lab
