// Seeded schedules of additions, TTLs, deletes, partitions and crashes, checked against a model.
//
// Every addition is distinct: one bit of a counter, or one member of a set. Two rules must hold:
//
//   an addition is gone if a DEL or an EXPIRE saw it, because every TTL here is short
//   an addition stays if it is later than every DEL and every deadline of its key
#include <doctest/doctest.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "tests/ap/engine/redis_text.h"

namespace capstan::ap::test {
namespace {

class ExpirySchedule {
 public:
  explicit ExpirySchedule(std::uint64_t seed) : rng_{seed} {
    for (std::size_t i = 0; i < keys_.size(); ++i) {
      keys_[i].name = "k" + std::to_string(i);
      keys_[i].is_counter = i % 2 == 0;
    }
    fill_set(world_, 0, keys_[1].name, 600);  // its DEL is deferred
  }

  void step() {
    const std::size_t node = rng_.below(3);
    Key& key = keys_[rng_.below(keys_.size())];
    const std::uint64_t kind = rng_.below(20);
    if (kind < 10) {
      add(node, key);
    } else if (kind < 14) {
      const Micros life = static_cast<Micros>(10 + rng_.below(600)) * kMillisecond;
      remove(node, key, "pexpire " + key.name + " " + std::to_string(life / kMillisecond), life);
    } else if (kind == 14) {
      remove(node, key, "del " + key.name, 0);
    } else if (kind < 17) {
      world_.cut({{node}, {(node + 1) % 3, (node + 2) % 3}});
    } else if (kind == 17) {
      world_.cut({{node, (node + 1) % 3}, {node, (node + 2) % 3}});
    } else if (kind == 18) {
      world_.heal();
    } else {
      world_.crash(node);
      world_.run(static_cast<int>(rng_.below(50)));
      world_.start(node);
    }
    world_.run(static_cast<int>(rng_.below(25)));
  }

  void check() {
    world_.heal();
    world_.run(8 * kSecondTicks);
    REQUIRE(world_.run_until_equal(kSecondTicks) >= 0);
    for (const Key& key : keys_) {
      CAPTURE(key.name);
      std::uint64_t must_stay = 0;
      for (std::size_t bit = 0; bit < key.added_at.size(); ++bit) {
        if (key.added_at[bit] > key.last_removal) must_stay |= std::uint64_t{1} << bit;
      }
      for (std::size_t node = 0; node < 3; ++node) {
        const std::uint64_t present = read(node, key);
        CHECK((present & key.observed_by_removal) == 0);
        CHECK((present & must_stay) == must_stay);
        CHECK((present >> key.added_at.size()) == 0);
      }
    }
    for (std::size_t node = 0; node < 3; ++node) CHECK(!world_.engine(node).expires());
  }

 private:
  struct Key {
    std::string name;
    bool is_counter = false;
    std::vector<Micros> added_at;  // by bit
    std::uint64_t observed_by_removal = 0;
    Micros last_removal = 0;
  };

  std::uint64_t read(std::size_t node, const Key& key) {
    const std::string text =
        redis(world_, node, (key.is_counter ? "get " : "smembers ") + key.name);
    std::uint64_t bits = 0;
    for (const std::string& word : split_text(text, ' ')) {
      if (word != "nil" && word.front() != 'm') bits |= std::stoull(word);
    }
    return bits;
  }

  void add(std::size_t node, Key& key) {
    const std::string bit = std::to_string(std::uint64_t{1} << key.added_at.size());
    key.added_at.push_back(world_.true_time());
    redis(world_, node, (key.is_counter ? "incrby " : "sadd ") + key.name + " " + bit);
  }

  void remove(std::size_t node, Key& key, const std::string& command, Micros delay) {
    key.observed_by_removal |= read(node, key);
    redis(world_, node, command);
    key.last_removal = std::max(key.last_removal, world_.true_time() + delay);
  }

  EngineWorld world_{3};
  Rng rng_;
  std::array<Key, 6> keys_;
};

}  // namespace

TEST_CASE("ap expiry: random schedules remove what was observed and keep what came later") {
  for (std::uint64_t seed = 1; seed <= 40; ++seed) {
    CAPTURE(seed);
    ExpirySchedule schedule(seed);
    for (int step = 0; step < 60; ++step) schedule.step();
    schedule.check();
  }
}

}  // namespace capstan::ap::test
