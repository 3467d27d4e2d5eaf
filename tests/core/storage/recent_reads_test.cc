#include <doctest/doctest.h>

#include <map>
#include <optional>
#include <string>

#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "core/util/random.h"

namespace capstan {

TEST_CASE("recent reads: a table equals a map across checkpoints and rollbacks") {
  MemoryBase base;
  Table table(base);
  table.cache_recent_reads();
  std::map<std::pair<Space, std::string>, std::optional<std::string>> model;
  Rng rng(1);
  for (int step = 0; step < 20'000; ++step) {
    const Space space = rng.chance(0.5) ? Space::kCell : Space::kTally;
    const std::string key(1, "amz"[rng.below(3)]);
    std::optional<std::string>& expected = model[{space, key}];
    REQUIRE((table.get(space, key) == expected));
    REQUIRE((table.total(key[0]) == model[{Space::kTally, key}]));
    const std::uint64_t action = rng.below(10);
    if (action == 0) {
      table.put(space, key, expected.emplace(std::to_string(step)));
    } else if (action == 1) {
      table.erase(space, key);
      expected.reset();
    } else if (action == 2) {
      table.set_savepoint();
      table.put(space, key, "trial");
      REQUIRE((table.get(space, key) == "trial"));
      REQUIRE((table.total(key[0]) == table.get(Space::kTally, key)));
      table.roll_back();
    } else if (action < 6 && table.freezing()) {
      table.thaw_done();
    } else if (action < 6) {
      REQUIRE(base.commit(*table.freeze()));
    }
  }
}

TEST_CASE("recent reads: a hit equals the backend's row, for rows of any size and number") {
  RecentReads cache;
  std::map<std::pair<Space, std::string>, RecentReads::Value> backend;
  Rng rng(2);
  int hits = 0, repeated_misses = 0;
  for (int step = 0; step < 50'000; ++step) {
    if (rng.below(2'000) == 0) {
      cache.clear();
      backend.clear();
    }
    const Space space = rng.chance(0.5) ? Space::kCell : Space::kTally;
    const std::string key(rng.below(rng.chance(0.7) ? 20 : 600), rng.chance(0.5) ? 'k' : '\0');
    const auto [stored, is_new] = backend.try_emplace({space, key});
    if (is_new && rng.chance(0.7)) {
      stored->second.emplace(rng.below(rng.chance(0.5) ? 3 : 600), static_cast<char>(step));
    }
    if (RecentReads::Value value = "old"; cache.find({space, key}, value)) {
      REQUIRE(!is_new);
      REQUIRE((value == stored->second));
      ++hits;
    } else {
      cache.add({space, key}, stored->second);
      repeated_misses += is_new ? 0 : 1;
    }
  }
  CHECK(hits > 10'000);
  CHECK(repeated_misses > 1'000);
}

TEST_CASE("recent reads: commands search the backend about once for each row of their key") {
  constexpr int kCommands = 1'000, kRowsPerKey = 5;
  RecentReads cache;
  int searches = 0;
  const auto read = [&](const std::string& key) {
    if (RecentReads::Value value; cache.find({Space::kTally, key}, value)) return;
    cache.add({Space::kTally, key}, std::nullopt);
    ++searches;
  };
  for (int command = 0; command < kCommands; ++command) {
    for (int pass = 0; pass < 3; ++pass) {
      for (const char* shared : {"n", "u", "x"}) read(shared);
      for (int row = 0; row < kRowsPerKey; ++row) read(std::to_string(command * kRowsPerKey + row));
    }
  }
  CHECK(searches < kCommands * kRowsPerKey * 101 / 100);
}

}  // namespace capstan
