// Counters under random corruption, old directory copies and partitions (ap/replica/rebuild.h).
#include <doctest/doctest.h>

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/util/random.h"
#include "tests/ap/engine/engine_world.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {
namespace {

// Each increment is another power of 4, so a digit of the sum shows how often it was counted.
class CounterSchedule {
 public:
  explicit CounterSchedule(std::uint64_t seed) : rng_(seed) { world_.run(kSecondTicks); }

  void round() {
    const std::size_t node = rng_.below(2);
    if (rng_.chance(0.5)) write(node);
    run(20);
    world_.cut({{node}, {1 - node, 2}});
    for (int i = 0; i < 3; ++i) {
      write(rng_.chance(0.7) ? node : 2);
      run(20);
      copies_.emplace_back(node, world_.back_up(node));
    }
    world_.crash(node);
    world_.damage(node);
    if (rng_.chance(0.3)) copies_.emplace_back(node, world_.back_up(node));
    world_.heal();
    world_.start(node);
    run(3 * kSecondTicks);
    for (std::uint64_t left = rng_.below(3); left > 0; --left) replace_disk();
  }

  void check_converged() {
    run(3 * kSecondTicks);
    REQUIRE(world_.run_until_equal(10 * kSecondTicks) >= 0);
    const std::string sum = redis(world_, 2, "get n");
    for (const std::size_t node : {0U, 1U}) REQUIRE(redis(world_, node, "get n") == sum);
  }

 private:
  void write(std::size_t node) {
    const std::string amount = std::to_string(std::uint64_t{1} << (2 * writes_++));
    redis(world_, node, rng_.chance(0.25) ? "del n" : "incrby n " + amount);
  }

  void replace_disk() {
    write(rng_.below(3));
    run(rng_.chance(0.5) ? 3 * kSecondTicks : 5);
    const auto& [node, copy] = copies_[rng_.below(copies_.size())];
    world_.crash(node);
    rng_.chance(0.2) ? world_.wipe(node) : world_.restore(node, copy);
    world_.start(node);
    run(3 * kSecondTicks);
  }

  // Node 2 keeps its disk, so it always answers.
  void run(int ticks) {
    constexpr std::uint64_t kDoubled = 0xaaaa'aaaa'aaaa'aaaa;
    for (int tick = 0; tick < ticks; ++tick) {
      world_.run(1);
      const std::string sum = redis(world_, 2, "get n");
      if (sum != "nil" && (std::stoull(sum) & kDoubled) != 0) FAIL("the counter is ", sum);
    }
  }

  Rng rng_;
  EngineWorld world_{3};
  std::vector<std::pair<std::size_t, EngineWorld::Backup>> copies_;
  int writes_ = 0;
};

TEST_CASE("restored counters: no read counts an increment twice, and the replicas converge") {
  for (std::uint64_t seed = 1; seed <= 20; ++seed) {
    CAPTURE(seed);
    CounterSchedule schedule(seed);
    for (int round = 0; round < 4; ++round) schedule.round();
    schedule.check_converged();
  }
}

}  // namespace
}  // namespace capstan::ap::test
