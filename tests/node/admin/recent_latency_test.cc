#include "node/admin/recent_latency.h"

#include <doctest/doctest.h>

namespace capstan::node {

TEST_CASE("recent latency: only the last whole second counts") {
  RecentLatency latency;
  latency.record(5 * kSecond, [] { return 40; });
  CHECK(latency.quantile(0.5, 6 * kSecond - 1) == -1);
  CHECK(latency.quantile(0.5, 6 * kSecond) == 40);
  latency.record(6 * kSecond, [] { return 90; });
  CHECK(latency.quantile(0.5, 6 * kSecond) == 40);
  CHECK(latency.quantile(0.5, 7 * kSecond) == 90);
  CHECK(latency.quantile(0.5, 8 * kSecond) == -1);
  latency.record(8 * kSecond, [] { return 10; });
  CHECK(latency.quantile(0.5, 8 * kSecond) == -1);
}

TEST_CASE("recent latency: sampling preserves the percentiles") {
  RecentLatency latency;
  int measured = 0;
  for (int i = 0; i < 100'000; ++i) {
    latency.record(0, [&] {
      ++measured;
      return i + 1;
    });
  }
  CHECK(measured < 10'000);
  CHECK(latency.quantile(0.5, kSecond) == doctest::Approx(50'000).epsilon(0.02));
  CHECK(latency.quantile(0.99, kSecond) == doctest::Approx(99'000).epsilon(0.02));
}

}  // namespace capstan::node
