#include "ap/replica/staged_keys.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>

#include "ap/replica/cell.h"
#include "core/util/random.h"
#include "datatypes/element.h"

namespace capstan::ap {
namespace {

KeyBounds bounds_of_key(const std::string& key) { return KeyBounds(KeyRange{key, {}}); }

TEST_CASE("staged keys: a request waits for every unmerged bucket with one of its rows") {
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    CAPTURE(seed);
    Rng rng(seed);
    StagedKeys keys(seed % 3 * 4000);
    std::map<Bucket, std::multimap<std::string, std::string>> model;  // rows by key
    const auto draw_key = [&] { return "k" + std::to_string(rng.below(400)); };
    for (int count = 0; count < 300; ++count) {
      const std::string key = draw_key();
      const std::string row = rng.chance(0.8) ? key : collection_name(key, DataType::kSet) + "m";
      keys.add(row, bucket_of(row));
      model[bucket_of(row)].emplace(key, row);
    }
    for (; !model.empty(); model.erase(model.begin())) {
      const std::string from = draw_key();
      for (const KeyBounds& bounds : {bounds_of_key(from), KeyBounds::between(from, from + "5")}) {
        const std::vector<Bucket> named = keys.buckets_of(bounds, SIZE_MAX);
        for (const auto& [bucket, rows] : model) {
          const auto is_read = [&](const auto& row) { return bounds.contains(row.first); };
          if (std::ranges::any_of(rows, is_read)) CHECK(std::ranges::count(named, bucket) > 0);
        }
        for (const Bucket bucket : named) CHECK(model.contains(bucket));
      }
      for (const auto& [key, row] : model.begin()->second) keys.merged(row, model.begin()->first);
      keys.finish(model.begin()->first);
    }
    CHECK(keys.empty());
  }
}

TEST_CASE("staged keys: the memory is bounded, and few other keys wait") {
  constexpr std::size_t kBytesMax = 320'000;
  constexpr int kKeys = 50'000;  // as 5 million keys are to the server's 32 MiB
  StagedKeys keys(kBytesMax);
  for (int number = 0; number < kKeys; ++number) {
    const std::string key = "session:" + std::to_string(number);
    keys.add(key, bucket_of(key));
  }
  CHECK(keys.bytes() < kBytesMax * 13 / 10);
  int waiting = 0;
  for (int number = kKeys; number < 2 * kKeys; ++number) {
    waiting +=
        keys.buckets_of(bounds_of_key("session:" + std::to_string(number)), 1).empty() ? 0 : 1;
  }
  CHECK(waiting < kKeys / 50);
}

}  // namespace
}  // namespace capstan::ap
