#include "ap/replica/change_index.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "ap/replica/cell.h"
#include "core/storage/memory_base.h"
#include "core/util/random.h"

namespace capstan::ap {

TEST_CASE("change index: keys that lack are counted, or told from some buckets if they are many") {
  const MemoryBase base;
  Table table(base);
  ChangeIndex index(table);
  const Actor actor{NodeId{1}, 1};
  for (std::uint64_t i = 1; i <= 30'000; ++i) {
    const std::string key = "key " + std::to_string(i);
    index.add(bucket_of(key), {actor, {i}}, key, i % 7 == 0);
  }
  VersionVector seen;
  CHECK(index.count_missing(seen, 100'000) == 30'000);
  seen.raise(actor, {10'000});
  CHECK(index.count_missing(seen, 100'000) == 20'000);
  std::vector<std::string> keys;
  index.missing(0, seen, keys);  // moves the young entries, which are always counted exactly
  const std::uint64_t about = index.count_missing(seen, 5'000);
  CHECK(about != 20'000);
  CHECK(about > 19'000);
  CHECK(about < 21'000);
  index.spill(0);
  CHECK(index.memory_bytes() == 0);
  CHECK(index.count_missing(seen, 5'000) == about);
  seen.raise(actor, {30'000});
  CHECK(index.count_missing(seen, 0) == 0);
}

TEST_CASE("change index: random additions, removals, trims and spills match a std::map") {
  for (std::uint64_t seed = 1; seed <= 7; ++seed) {
    INFO("seed ", seed);
    Rng rng{seed};
    const MemoryBase base;
    Table table(base);
    std::optional<ChangeIndex> holder(std::in_place, table);
    ChangeIndex& index = *holder;
    const bool spills = seed > 4;
    std::map<Dot, std::pair<std::string, bool>> model;
    VersionVector written, stable;
    // Seed 4 writes enough long keys between two trims to overflow the young entries.
    const std::size_t key_bytes = seed == 4 ? 8000 : 1;
    for (int step = 0; step < 6000; ++step) {
      const Actor actor{NodeId{1 + rng.below(3)}, 1};
      const std::uint64_t last = written.of(actor).value, floor = stable.of(actor).value;
      const Dot earlier{actor, {floor + 1 + rng.below(last - floor + 1)}};
      if (rng.chance(0.7)) {
        const std::uint64_t gap = rng.chance(0.01) ? rng.below(1000) : 0;
        const Dot dot = rng.chance(0.02) ? earlier : Dot{actor, {last + 1 + gap}};
        const std::string key = std::string(key_bytes, 'k') + std::to_string(dot.sequence.value);
        model[dot] = {key, rng.chance(0.1)};
        index.add(bucket_of(key), dot, key, model[dot].second);
        written.raise(actor, dot.sequence);
      } else if (const auto at = model.lower_bound(earlier); at != model.end()) {
        index.remove(bucket_of(at->second.first), at->first);
        model.erase(at);
      }
      if (spills && rng.chance(0.01)) index.spill(rng.below(10'000));
      if (spills && rng.chance(0.002)) {  // a restart
        holder.emplace(table).load();
        for (const auto& [dot, entry] : model) {
          index.restore(bucket_of(entry.first), dot, entry.first, entry.second);
        }
      }
      if (!spills || step % 50 == 0) REQUIRE(index.size() == model.size());
      if (!rng.chance(seed == 4 ? 0.001 : 0.01)) continue;

      stable.raise(actor, {std::min(earlier.sequence.value, last)});
      std::vector<std::string> expected, got;
      std::uint64_t unstable = 0;
      for (const auto& [dot, entry] : model) {
        unstable += stable.covers(dot) ? 0 : 1;
        if (stable.covers(dot) && entry.second) expected.push_back(entry.first);
      }
      CHECK(index.count_missing(stable, UINT64_MAX) == unstable);
      const auto collect = [&](Bucket, const Dot&, const std::string& key) { got.push_back(key); };
      if (spills) {
        for (int call = 0; !index.trim(stable, 20, collect); ++call) REQUIRE(call < 10'000);
      } else {
        CHECK(index.trim(stable, SIZE_MAX, collect));
      }
      std::erase_if(model, [&](const auto& entry) { return stable.covers(entry.first); });
      if (rng.chance(0.3)) {
        for (const auto& [dot, entry] : model) expected.push_back(entry.first);
        for (std::size_t b = 0; b < kBuckets; ++b) index.missing(static_cast<Bucket>(b), {}, got);
      } else if (rng.chance(0.3)) {
        const Sequence upto{rng.below(last + 2)};
        for (const auto& [dot, entry] : model) {
          if (dot.actor == actor && dot.sequence <= upto) expected.push_back(entry.first);
        }
        index.of(actor, upto, got);
      }
      std::ranges::sort(expected);
      std::ranges::sort(got);
      REQUIRE((got == expected));
    }
    CHECK(index.trim(written, SIZE_MAX, [](Bucket, const Dot&, const std::string&) {}));
    table.scan(Space::kOrder, {}, {}, [](ByteView row, ByteView) {
      FAIL_CHECK("a row remains: ", row);
      return false;
    });
  }
}

}  // namespace capstan::ap
