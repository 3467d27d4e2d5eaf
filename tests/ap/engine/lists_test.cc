// Lists (datatypes/list_commands.h) on real AP engines: alone, and on both sides of a partition.
#include <doctest/doctest.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "core/util/random.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

using ListValues = std::vector<std::string>;

ListValues list_words(const std::string& line, char separator = ' ') {
  ListValues words;
  std::istringstream in(line);
  for (std::string word; std::getline(in, word, separator);) words.push_back(word);
  return words;
}

ListValues list_at(EngineWorld& world, std::size_t node, const std::string& key = "l") {
  ListValues values;
  const DataResult all = world.run_data(node, {"lrange", key, "0", "-1"});
  for (const DataResult& one : std::get<std::vector<DataResult>>(all.value)) {
    values.push_back(std::get<std::string>(one.value));
  }
  const DataResult size = world.run_data(node, {"llen", key});
  CHECK(std::get<std::int64_t>(size.value) == std::ssize(values));
  return values;
}

void run_list_script(EngineWorld& world, std::size_t node, const std::string& script) {
  for (const std::string& line : list_words(script, ';')) {
    REQUIRE_FALSE(std::holds_alternative<DataError>(world.run_data(node, list_words(line)).value));
  }
}

}  // namespace

TEST_CASE("ap lists: each pair of concurrent operations merges as documented") {
  struct Row {
    std::string first, second;  // the second side writes later
    std::set<std::string> allowed;
  };
  const Row rows[] = {
      {"rpush l 1;rpush l 2", "rpush l x y", {"a b c 1 2 x y", "a b c x y 1 2"}},
      {"lpush l 1;lpush l 2", "lpush l x y", {"2 1 y x a b c", "y x 2 1 a b c"}},
      {"linsert l before b 1;linsert l before b 2",
       "linsert l after a y;linsert l after a x",
       {"a 1 2 x y b c", "a x y 1 2 b c"}},
      {"lpop l", "lpop l", {"b c"}},
      {"lpop l", "rpop l", {"b"}},
      {"lrem l 0 b", "linsert l after b x", {"a x c"}},
      {"lrem l 0 c", "rpush l c", {"a b c"}},
      {"rpush l 1", "ltrim l 0 0", {"a 1"}},
      {"rpush l 1", "del l", {"1"}},
      {"del l;rpush l 1", "lpop l 3", {"1"}},
      {"lset l 1 1", "lset l 1 x", {"a x c"}},
      {"lpop l", "lset l 0 x", {"x b c"}},
      {"lset l 0 1", "lpop l", {"b c"}},
      {"lmove l l left right", "lmove l l left right", {"b c a a"}},
      {"rename l m", "rpush l x", {"x"}},
  };
  for (const Row& row : rows) {
    INFO(row.first, " against ", row.second);
    EngineWorld world(2);
    world.run(kSecondTicks);
    run_list_script(world, 0, "rpush l a b c");
    REQUIRE(world.run_until_equal(10 * kSecondTicks) >= 0);
    world.cut({{0}, {1}});
    run_list_script(world, 0, row.first);
    world.run(5);
    run_list_script(world, 1, row.second);
    world.heal();
    REQUIRE(world.run_until_equal(30 * kSecondTicks) >= 0);
    const ListValues merged = list_at(world, 0);
    CHECK(list_at(world, 1) == merged);
    CHECK(std::ranges::any_of(row.allowed, [&](auto& one) { return list_words(one) == merged; }));
  }
}

TEST_CASE("ap lists: a queue loses nothing and keeps each producer's order through partitions") {
  for (std::uint64_t seed = 1; seed <= 4; ++seed) {
    INFO("seed ", seed);
    Rng rng{seed};
    EngineWorld world(3);
    world.run(kSecondTicks);
    std::set<int> pushed, delivered;  // the producer is the value modulo 3
    std::map<std::size_t, std::set<int>> delivered_at;
    for (int step = 0; step < 150; ++step) {
      const std::size_t node = rng.below(3);
      if (rng.chance(0.08)) {
        rng.chance(0.5) ? world.cut({{node}, {(node + 1) % 3, (node + 2) % 3}}) : world.heal();
      } else if (rng.chance(0.03)) {
        world.crash(node);
        world.start(node);
        world.run(kSecondTicks);
      } else if (rng.chance(0.65)) {
        const int value = 3 * step + static_cast<int>(node);
        run_list_script(world, node, "rpush l " + std::to_string(value));
        pushed.insert(value);
      } else if (const DataResult popped = world.run_data(node, {"lpop", "l"});
                 const auto* text = std::get_if<std::string>(&popped.value)) {
        CHECK(delivered_at[node].insert(std::stoi(*text)).second);
        delivered.insert(std::stoi(*text));
      }
      world.run(static_cast<int>(rng.below(3)));
    }
    world.heal();
    REQUIRE(world.run_until_equal(60 * kSecondTicks) >= 0);
    const ListValues rest = list_at(world, 0);
    CHECK(list_at(world, 1) == rest);
    CHECK(list_at(world, 2) == rest);
    std::map<int, int> last{{0, -1}, {1, -1}, {2, -1}};
    for (const std::string& text : rest) {
      const int value = std::stoi(text);
      CHECK(std::exchange(last[value % 3], value) < value);
      CHECK(delivered.insert(value).second);
    }
    CHECK(delivered == pushed);
  }
}

TEST_CASE("ap lists: an insert whose position is too long is refused, and pushes still work") {
  EngineWorld world(1);
  world.run(kSecondTicks);
  const std::string key(kKeyBytesMax - 200, 'k');
  world.run_data(0, {"rpush", key, "first", "0"});
  std::size_t size = 2;
  for (; size < 100; ++size) {
    // Each insert goes between the two latest elements.
    const DataResult result =
        world.run_data(0, {"linsert", key, size % 2 == 0 ? "before" : "after",
                           std::to_string(size - 2), std::to_string(size - 1)});
    if (const auto* error = std::get_if<DataError>(&result.value)) {
      CHECK(error->text.contains("Rebuild the list"));
      break;
    }
  }
  CHECK(size > 10);
  CHECK(size < 100);
  world.run_data(0, {"rpush", key, "last"});
  CHECK(list_at(world, 0, key).size() == size + 1);
  const DataResult refused = world.run_data(0, {"rpush", std::string(kKeyBytesMax, 'k'), "a"});
  CHECK(std::get<DataError>(refused.value).text.contains("Nothing changed"));
}

}  // namespace capstan::ap::test
