#include "core/storage/row_cache.h"

#include <doctest/doctest.h>

#include <map>
#include <optional>
#include <string>

#include "core/storage/memory_base.h"
#include "core/storage/table.h"
#include "core/util/random.h"

namespace capstan {
namespace {

TEST_CASE("row cache: it grows to hold a working set that fits its limit") {
  RowCache cache(4 << 20);
  int hits = 0;
  for (int round = 0; round < 4; ++round) {
    hits = 0;
    for (int i = 0; i < 20'000; ++i) {
      const std::string key = "key " + std::to_string(i), value = std::to_string(7 * i);
      hits += cache.find(key) == value ? 1 : 0;
      cache.store(key, value);
    }
  }
  CHECK(hits > 19'800);
  cache.clear();
  CHECK(!cache.find("key 1"));
}

TEST_CASE("row cache: a table reads as a std::map across rollbacks, checkpoints and installs") {
  using Model = std::map<std::string, std::string>;
  for (std::uint64_t seed = 1; seed <= 12; ++seed) {
    INFO("seed ", seed);
    Rng rng{seed};
    MemoryBase base;
    Table table(base), uncached(base);
    table.cache_key_index(128 * seed);
    Model model;
    std::optional<Model> saved;
    const auto any_key = [&] {
      return std::string(1 + rng.below(4) * 20, "abcdefgh"[rng.below(8)]);
    };
    for (int step = 0; step < 3000; ++step) {
      const std::string key = any_key();
      if (rng.chance(0.05)) {
        for (Table* each : {&table, &uncached}) saved ? each->roll_back() : each->set_savepoint();
        if (saved) model = *saved;
        saved = saved ? std::nullopt : std::optional(model);
      } else if (saved && rng.chance(0.1)) {
        for (Table* each : {&table, &uncached}) each->release_savepoint();
        saved.reset();
      } else if (!saved && rng.chance(0.05)) {
        REQUIRE(base.commit(*table.freeze()).has_value());
        uncached.reset();
        for (Table* each : {&table, &uncached}) each->put(Space::kMeta, "busy", "");
        table.thaw_done();
      } else if (!saved && rng.chance(0.005)) {
        REQUIRE(base.stage({{Space::kNow, key, "installed"}}).has_value());
        REQUIRE(base.install().has_value());
        for (Table* each : {&table, &uncached}) each->reset();
        model = {{key, "installed"}};
      } else if (rng.chance(0.2)) {
        for (Table* each : {&table, &uncached}) each->erase(Space::kNow, key);
        model.erase(key);
      } else {
        model[key] = std::string(rng.below(4) * 30, 'v') + std::to_string(rng.below(100));
        if (rng.chance(0.1)) model[key].clear();
        for (Table* each : {&table, &uncached}) each->put(Space::kNow, key, model[key]);
      }
      const std::string probe = any_key();
      const auto expected = model.contains(probe) ? std::optional(model[probe]) : std::nullopt;
      REQUIRE((table.get(Space::kNow, probe) == expected));
      REQUIRE((uncached.get(Space::kNow, probe) == expected));
      REQUIRE(table.work() == uncached.work());
    }
  }
}

}  // namespace
}  // namespace capstan
