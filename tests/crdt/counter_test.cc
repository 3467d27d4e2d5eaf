#include "crdt/counter.h"

#include <doctest/doctest.h>

#include <array>
#include <string>
#include <vector>

#include "core/util/random.h"

namespace capstan {
namespace {

constexpr std::size_t kReplicas = 3;

// What was done, as an observer of everything would tell it.
struct Operation {
  bool resets = false;
  std::int64_t by = 0;
  std::uint64_t seen = 0;  // operations its maker knew, one bit each
};

// Copies that act on their own and merge; each also keeps which operations it knows of.
class Universe {
 public:
  static constexpr int kActions = 13;

  // 0-2 add, 3-5 reset, 6-11 merge, 12 collect what is dead and known to all.
  void act(int action) {
    if (action < 6) {
      const auto i = static_cast<std::size_t>(action % 3);
      const Dot dot{{{i + 1}, 1}, {++sequences_[i]}};
      Operation operation{action >= 3, action >= 3 ? 0 : std::int64_t{1} << operations_.size(),
                          known_[i]};
      if (operation.resets) {
        copies_[i].reset(dot);
      } else {
        copies_[i].add(dot, operation.by);
      }
      known_[i] |= std::uint64_t{1} << operations_.size();
      operations_.push_back(operation);
    } else if (action < 12) {
      const auto to = static_cast<std::size_t>(action % 3);
      const std::size_t from = (to + (action < 9 ? 1 : 2)) % 3;
      copies_[to].merge(copies_[from]);
      known_[to] |= known_[from];
    } else {
      const std::uint64_t all = (std::uint64_t{1} << operations_.size()) - 1;
      if (known_ != std::array{all, all, all}) return;
      copies_[collector_].drop([](const CounterSlot& slot) { return !slot.live(); });
      collector_ = (collector_ + 1) % kReplicas;
    }
  }

  // Does every copy read what the operations it knows of amount to?
  bool holds() const {
    for (std::size_t i = 0; i < kReplicas; ++i) {
      std::int64_t value = 0;
      bool live = false;
      for (std::size_t a = 0; a < operations_.size(); ++a) {
        if ((known_[i] >> a & 1) == 0 || operations_[a].resets) continue;
        bool taken = false;
        for (std::size_t r = 0; r < operations_.size(); ++r) {
          taken |= (known_[i] >> r & 1) != 0 && operations_[r].resets &&
                   (operations_[r].seen >> a & 1) != 0;
        }
        if (taken) continue;
        value += operations_[a].by;
        live = true;
      }
      if (copies_[i].value() != value || copies_[i].live() != live) return false;
    }
    return true;
  }
  const Counter& copy(std::size_t i) const { return copies_[i]; }

 private:
  std::array<Counter, kReplicas> copies_;
  std::array<std::uint64_t, kReplicas> known_{}, sequences_{};
  std::vector<Operation> operations_;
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
    if (!after.holds()) FAIL("a copy reads what nobody wrote");
    count += walk(after, steps - 1, path);
    path.pop_back();
  }
  return count;
}

Counter joined(Counter a, const Counter& b) {
  a.merge(b);
  return a;
}

}  // namespace

TEST_CASE("counter: every way that three copies can take in five steps") {
  std::string path;
  CHECK(walk({}, 5, path) == 371'293);
}

TEST_CASE("counter: long ways, and the laws of merging on the way") {
  for (std::uint64_t seed = 1; seed <= 3000; ++seed) {
    CAPTURE(seed);
    Rng rng{seed};
    Universe universe;
    for (int step = 0; step < 50; ++step) {
      universe.act(static_cast<int>(rng.below(Universe::kActions)));
      REQUIRE(universe.holds());
      const Counter &a = universe.copy(0), &b = universe.copy(1), &c = universe.copy(2);
      REQUIRE(joined(a, b).value() == joined(b, a).value());
      REQUIRE(joined(joined(a, b), c).value() == joined(a, joined(b, c)).value());
      REQUIRE(joined(a, a) == a);
    }
  }
}

TEST_CASE("counter: what one actor added is taken away, and nothing else") {
  const auto dot = [](std::uint64_t node, std::uint64_t sequence) {
    return Dot{{{node}, 1}, {sequence}};
  };
  Counter a;
  a.add(dot(1, 1), 5);
  const Counter old = a;
  Counter b, c;
  b.add(dot(2, 1), 3);
  Counter removed = b;
  removed.reset(dot(4, 1));
  b.remove(old);
  CHECK(!b.leave_mark(dot(2, 2)));
  CHECK(b.value() == 3);
  removed.merge(b);
  CHECK(!removed.live());
  c.remove(old);
  CHECK(c.leave_mark(dot(3, 1)));
  CHECK(!c.live());
  c.merge(a);
  CHECK(!c.live());
  a.merge(b);
  CHECK(a.value() == 3);
}

TEST_CASE("counter: two resets of one addition take it once") {
  const auto dot = [](std::uint64_t node, std::uint64_t sequence) {
    return Dot{{{node}, 1}, {sequence}};
  };
  Counter a;
  a.add(dot(1, 1), 5);
  Counter b = a, c = a;
  b.reset(dot(2, 1));
  c.reset(dot(3, 1));
  a.add(dot(1, 2), 1);
  a.merge(b);
  a.merge(c);
  CHECK(a.value() == 1);
  CHECK(a.live());
}

}  // namespace capstan
