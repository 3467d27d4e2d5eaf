#include "cp/engine/past_log.h"

#include <doctest/doctest.h>

#include <map>
#include <vector>

#include "core/util/random.h"

namespace capstan::cp {
namespace {

EntryId id(std::uint64_t term, std::uint64_t index) { return {{term}, {index}}; }

TEST_CASE("past log: terms are known from the base on, and where logs part is found by them") {
  PastLog past;
  past.reset(id(2, 10));
  for (std::uint64_t i = 11; i <= 20; ++i) past.applied(id(i < 15 ? 2 : i < 18 ? 5 : 7, i));
  CHECK(past.term_at({9}) == std::nullopt);
  CHECK(past.term_at({10}) == Term{2});
  CHECK(past.term_at({14}) == Term{2});
  CHECK(past.term_at({15}) == Term{5});
  CHECK(past.term_at({20}) == Term{7});
  CHECK(past.term_at({21}) == std::nullopt);
  CHECK(past.last_not_after({7}, {19}) == id(7, 19));
  CHECK(past.last_not_after({6}, {19}) == id(5, 17));
  CHECK(past.last_not_after({5}, {16}) == id(5, 16));
  CHECK(past.last_not_after({4}, {99}) == id(2, 14));
  CHECK(past.last_not_after({1}, {20}) == std::nullopt);
  CHECK(past.last_not_after({9}, {9}) == std::nullopt);
}

// The log on disk as it comes about: suffixes are replaced now and then, and what stands in the end
// is what counts.
TEST_CASE("past log: reading from the place it names misses no entry") {
  Rng rng(3);
  for (int round = 0; round < 50; ++round) {
    PastLog past;
    past.reset(id(1, 100));
    std::map<std::uint64_t, std::uint64_t> last_written;  // index -> position of what stands
    std::uint64_t last = 100, highest = 100, position = 0;
    for (int group = 0; group < 300; ++group) {
      const std::uint64_t from = last - rng.below(std::min<std::uint64_t>(last - 100, 5) + 1);
      last = from + 1 + rng.below(4);
      highest = std::max(highest, last);
      ++position;
      last_written.erase(last_written.upper_bound(from), last_written.end());
      for (std::uint64_t i = from + 1; i <= last; ++i) last_written[i] = position;
      past.written({last}, position, rng.below(500'000));
    }
    for (std::uint64_t behind = 100; behind < last; ++behind) {
      const auto start = past.position_behind({behind});
      REQUIRE(start.has_value());
      for (auto at = last_written.upper_bound(behind); at != last_written.end(); ++at) {
        REQUIRE(*start <= at->second);
      }
    }
    // It is of use: the end of the log is not looked for from the beginning.
    CHECK(*past.position_behind({highest}) > position - 60);
    CHECK(past.position_behind({99}) == std::nullopt);
  }
}

}  // namespace
}  // namespace capstan::cp
