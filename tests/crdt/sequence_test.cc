#include "crdt/sequence.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "core/util/random.h"

namespace capstan::sequence {
namespace {

// One replica of a list. `removed` stands for the causal context of the store.
struct ListReplica {
  explicit ListReplica(std::string writer) : author{std::move(writer)} {}

  std::string insert(std::size_t index) {
    const ByteView left = index > 0 ? ByteView(live[index - 1]) : ByteView();
    const ByteView right = index < live.size() ? ByteView(live[index]) : ByteView();
    const std::string position = live.empty() ? first_position(End::kTail, author)
                                              : position_between(left, right, author).value_or("");
    if (position <= left || (!right.empty() && position >= right)) FAIL("not between neighbours");
    author.counter += counter_step;
    longest = std::max(longest, position.size());
    live.insert(live.begin() + static_cast<std::ptrdiff_t>(index), position);
    return position;
  }
  void erase(std::size_t index) {
    removed.insert(live[index]);
    live.erase(live.begin() + static_cast<std::ptrdiff_t>(index));
  }
  void merge(const ListReplica& other) {
    removed.insert(other.removed.begin(), other.removed.end());
    std::vector<std::string> all;
    std::ranges::set_union(live, other.live, std::back_inserter(all));
    std::erase_if(all, [&](const std::string& position) { return removed.contains(position); });
    live = std::move(all);
  }
  std::size_t index_of(const std::string& position) const {
    return static_cast<std::size_t>(std::ranges::lower_bound(live, position) - live.begin());
  }

  Author author;
  std::int64_t counter_step = 1;
  std::vector<std::string> live;
  std::set<std::string> removed;
  std::size_t longest = 0;
};

std::vector<ListReplica> three_list_replicas() {
  return {ListReplica("a"), ListReplica("b"), ListReplica("cc")};
}

// Applies random inserts, removals and merges. Every new position must be unique.
void edit_lists(std::vector<ListReplica>& replicas, Rng& rng, int steps) {
  std::set<std::string> issued;
  for (int step = 0; step < steps; ++step) {
    ListReplica& replica = replicas[rng.below(replicas.size())];
    if (rng.chance(0.2)) {
      replica.merge(replicas[rng.below(replicas.size())]);
    } else if (!replica.live.empty() && rng.chance(0.35)) {
      replica.erase(rng.below(replica.live.size()));
    } else {
      REQUIRE(issued.insert(replica.insert(rng.below(replica.live.size() + 1))).second);
    }
  }
}

// The size of a position with one step, a one-byte writer and integers below 65,536.
constexpr std::size_t kSmallStepBytes = 10;

}  // namespace

TEST_CASE("sequence: the encoding of a position is stable") {
  const std::string first = first_position(End::kTail, {"w", 258});
  CHECK(first == "\x03\x80\x01w\x82\x01\x02\x02");
  CHECK(position_between("", first, {"v", 1}) == "\x03\x7e\xfe\x01v\x7e\xfe\x02");
  CHECK(end_of(first) == End::kTail);
  CHECK(end_of(first_position(End::kHead, {"w", 1})) == End::kHead);
  const Author largest{std::string(kWriterBytesMax, 'w'), INT64_MAX - 1};
  CHECK(first_position(End::kHead, largest).size() + 8 == kEndPositionBytesMax);
}

TEST_CASE("sequence: positions are unique, and replicas converge in any merge order") {
  for (std::uint64_t seed = 1; seed <= 100; ++seed) {
    INFO("seed ", seed);
    Rng rng{seed};
    std::vector<ListReplica> all = three_list_replicas();
    edit_lists(all, rng, 120);
    const auto joined = [](ListReplica a, const ListReplica& b) {
      a.merge(b);
      return a;
    };
    CHECK(joined(all[0], all[1]).live == joined(all[1], all[0]).live);
    CHECK(joined(joined(all[0], all[1]), all[2]).live ==
          joined(all[0], joined(all[1], all[2])).live);
    CHECK(joined(all[0], all[0]).live == all[0].live);
  }
}

TEST_CASE("sequence: concurrent runs do not interleave, in whatever direction they grow") {
  for (std::uint64_t seed = 1; seed <= 600; ++seed) {
    INFO("seed ", seed);
    Rng rng{seed};
    std::vector<ListReplica> all = three_list_replicas();
    edit_lists(all, rng, static_cast<int>(rng.below(30)));
    for (ListReplica& replica : all) all[0].merge(replica);
    for (ListReplica& replica : all) replica.merge(all[0]);
    const std::size_t start = rng.below(all[0].live.size() + 1);
    std::vector<std::set<std::string>> runs;
    for (ListReplica& replica : all) {
      std::set<std::string>& run = runs.emplace_back();
      const std::uint64_t style = rng.below(3);
      for (std::size_t i = 0; i < 6; ++i) {
        run.insert(replica.insert(start + (style == 0 ? 0 : style == 1 ? i : rng.below(i + 1))));
      }
    }
    for (ListReplica& replica : all) all[0].merge(replica);
    for (const std::set<std::string>& run : runs) {
      REQUIRE(all[0].index_of(*run.rbegin()) - all[0].index_of(*run.begin()) == run.size() - 1);
    }
  }
}

TEST_CASE("sequence: pushes have one step, however writers alternate and elements leave") {
  Rng rng{1};
  ListReplica list("a");
  for (int i = 0; i < 20'000; ++i) {
    list.author.writer = std::string(1, static_cast<char>('a' + rng.below(3)));
    list.insert(rng.chance(0.3) ? 0 : list.live.size());
    while (list.live.size() > 1 + rng.below(8)) {
      list.erase(rng.chance(0.8) ? 0 : list.live.size() - 1);
    }
  }
  CHECK(list.longest <= kSmallStepBytes);
}

TEST_CASE("sequence: repeated inserts before or after one element stop growing") {
  for (const std::size_t offset : {0U, 1U}) {
    for (const std::uint64_t writers : {1U, 3U}) {
      Rng rng{1};
      ListReplica list("a");
      list.insert(0);
      const std::string pivot = list.insert(1);
      list.insert(2);
      for (int i = 0; i < 2000; ++i) {
        list.author.writer = std::string(1, static_cast<char>('a' + rng.below(writers)));
        list.insert(list.index_of(pivot) + offset);
      }
      CHECK(list.longest <= 3 * kSmallStepBytes);
    }
  }
}

TEST_CASE("sequence: positions stay short while the middle of a list is replaced at random") {
  Rng rng{1};
  ListReplica list("a");
  for (std::size_t i = 0; i < 20; ++i) list.insert(i);
  for (int i = 0; i < 5000; ++i) {
    list.insert(1 + rng.below(19));
    list.erase(1 + rng.below(19));
  }
  CHECK(list.longest <= 40 * kSmallStepBytes);
}

TEST_CASE("sequence: inserts that share a counter, or follow a higher one, are still ordered") {
  Rng rng{1};
  ListReplica list("");
  list.author.counter = 1000;
  for (std::size_t i = 0; i < 50; ++i) list.insert(rng.below(i + 1));
  list.author.counter = 7;
  list.counter_step = 0;
  for (std::size_t i = 50; i < 500; ++i) list.insert(rng.below(i + 1));
  CHECK(std::ranges::is_sorted(list.live));
}

TEST_CASE("sequence: a malformed neighbour yields no position") {
  const std::string whole = first_position(End::kTail, {"writer", 70'000});
  for (std::size_t size = 1; size < whole.size(); ++size) {
    CHECK_FALSE(position_between(whole.substr(0, size), "", {"w", 1}));
    CHECK_FALSE(end_of(whole.substr(0, size)));
  }
}

}  // namespace capstan::sequence
