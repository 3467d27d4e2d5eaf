#include "cp/state/redis_history.h"

#include <doctest/doctest.h>

#include "tests/cp/state/redis_history_model.h"

namespace capstan::test {

TEST_CASE("redis history: a sweep frees it, and etcd clients keep theirs") {
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    CAPTURE(seed);
    CHECK(redis_history_matches_model(seed));
  }
}

TEST_CASE("redis history: merged ranges cover every key, and spare an unrelated prefix") {
  MemoryBase base;
  Table table{base};
  cp::RedisHistory written, history;
  Rng rng(1);
  std::vector<std::string> keys;
  for (std::uint64_t revision = 2; revision < 20 * cp::RedisHistory::kRangesMax; ++revision) {
    keys.push_back((rng.chance(0.5) ? "cache:" : "session:") + std::to_string(rng.next()));
    written.add(keys.back(), 1);
    written.commit({revision});
  }
  written.add("rolled-back", 1);
  written.roll_back();
  written.save(table);
  history.load(table);
  const auto begins = [&](const KeyRange& range) {
    return history.begins(KeyBounds(range), {UINT64_MAX}).value;
  };
  for (std::size_t at = 0; at < keys.size(); ++at) REQUIRE(begins({keys[at], ""}) >= at + 2);
  CHECK(begins({"registry/", "registry0"}) == 0);
  CHECK(begins({"rolled-back", ""}) == 0);
  CHECK(begins({"a", "z"}) == keys.size() + 1);
  CHECK(history.total_bytes() == keys.size());
}

}  // namespace capstan::test
