#include "ap/replica/change_index.h"

#include <doctest/doctest.h>

#include <string>

#include "ap/replica/cell.h"

namespace capstan::ap {

TEST_CASE("change index: keys that lack are counted, or told from some buckets if they are many") {
  ChangeIndex index;
  const Actor actor{NodeId{1}, 1};
  for (std::uint64_t i = 1; i <= 30'000; ++i) {
    const std::string key = "key " + std::to_string(i);
    index.add(bucket_of(key), {actor, {i}}, key, i % 7 == 0);
  }
  VersionVector seen;
  CHECK(index.count_missing(seen, 100'000) == 30'000);
  seen.raise(actor, {10'000});
  CHECK(index.count_missing(seen, 100'000) == 20'000);
  const std::uint64_t about = index.count_missing(seen, 5'000);
  CHECK(about != 20'000);
  CHECK(about > 19'000);
  CHECK(about < 21'000);
  seen.raise(actor, {30'000});
  CHECK(index.count_missing(seen, 0) == 0);
}

}  // namespace capstan::ap
