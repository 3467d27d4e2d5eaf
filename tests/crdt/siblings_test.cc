#include "crdt/siblings.h"

#include <doctest/doctest.h>

#include <array>
#include <set>
#include <string>
#include <vector>

#include "core/util/random.h"

namespace capstan {
namespace {

constexpr std::size_t kReplicas = 3;

// Copies that write on their own and merge; each knows which writes it has seen, as its side's
// version vector would say.
class Universe {
 public:
  static constexpr int kActions = 13;

  // 0-2 write, 3-5 delete, 6-11 merge, 12 collect deletes that are known to all.
  void act(int action) {
    if (action < 6) {
      const auto i = static_cast<std::size_t>(action % 3);
      const Dot dot{{{i + 1}, 1}, {++sequences_[i]}};
      const auto value =
          action < 3 ? std::optional("v" + std::to_string(writes_.size())) : std::nullopt;
      copies_[i].assign(dot, value);
      writes_.push_back({dot, value, known_[i]});
      known_[i].insert(dot);
    } else if (action < 12) {
      const auto to = static_cast<std::size_t>(action % 3);
      const std::size_t from = (to + (action < 9 ? 1 : 2)) % 3;
      merge(copies_[to], known_[to], copies_[from], known_[from]);
      known_[to].insert(known_[from].begin(), known_[from].end());
    } else {
      if (known_[0] != known_[1] || known_[1] != known_[2]) return;
      copies_[collector_].drop([](const Sibling& one) { return !one.value; });
      collector_ = (collector_ + 1) % kReplicas;
    }
  }

  // Does every copy hold what nothing it knows of had replaced?
  bool holds() const {
    for (std::size_t i = 0; i < kReplicas; ++i) {
      std::set<std::string> want, has;
      for (const Write& write : writes_) {
        if (!write.value || !known_[i].contains(write.dot)) continue;
        const bool replaced = std::ranges::any_of(writes_, [&](const Write& other) {
          return known_[i].contains(other.dot) && other.seen.contains(write.dot);
        });
        if (!replaced) want.insert(*write.value);
      }
      for (const Sibling& one : copies_[i].all()) {
        if (one.value) has.insert(*one.value);
      }
      if (has != want || copies_[i].live() != !want.empty()) return false;
    }
    return true;
  }

  // Merging is commutative, associative and idempotent.
  bool obeys_laws() const {
    const auto joined = [&](std::array<std::size_t, 3> order) {
      Siblings out = copies_[order[0]];
      std::set<Dot> known = known_[order[0]];
      for (const std::size_t next : {order[1], order[2], order[1]}) {
        merge(out, known, copies_[next], known_[next]);
        known.insert(known_[next].begin(), known_[next].end());
      }
      out.drop([](const Sibling& one) { return !one.value; });
      return out;
    };
    return joined({0, 1, 2}) == joined({2, 0, 1}) && joined({0, 1, 2}) == joined({1, 2, 0});
  }

 private:
  struct Write {
    Dot dot;
    std::optional<std::string> value;
    std::set<Dot> seen;
  };
  static void merge(Siblings& into, const std::set<Dot>& known, const Siblings& from,
                    const std::set<Dot>& they_know) {
    into.merge(
        from, [&](const Dot& dot) { return they_know.contains(dot); },
        [&](const Dot& dot) { return known.contains(dot); });
  }

  std::array<Siblings, kReplicas> copies_;
  std::array<std::set<Dot>, kReplicas> known_;
  std::array<std::uint64_t, kReplicas> sequences_{};
  std::vector<Write> writes_;
  std::size_t collector_ = 0;
};

std::uint64_t walk(const Universe& before, int steps, std::string& path) {
  if (steps == 0) return 1;
  std::uint64_t count = 0;
  for (int action = 0; action < Universe::kActions; ++action) {
    Universe after = before;
    after.act(action);
    path.push_back(static_cast<char>('a' + action));
    CAPTURE(path);
    if (!after.holds()) FAIL("a copy holds what was replaced, or lacks what was not");
    count += walk(after, steps - 1, path);
    path.pop_back();
  }
  return count;
}

}  // namespace

TEST_CASE("siblings: every way that three copies can take in five steps") {
  std::string path;
  CHECK(walk({}, 5, path) == 371'293);
}

TEST_CASE("siblings: long ways, and the laws of merging on the way") {
  for (std::uint64_t seed = 1; seed <= 2000; ++seed) {
    CAPTURE(seed);
    Rng rng{seed};
    Universe universe;
    for (int step = 0; step < 40; ++step) {
      universe.act(static_cast<int>(rng.below(Universe::kActions)));
      REQUIRE(universe.holds());
      REQUIRE(universe.obeys_laws());
    }
  }
}

}  // namespace capstan
