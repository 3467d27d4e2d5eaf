// The decision of a standby, against a backlog that shrinks at a constant rate.
#include "ap/engine/expiry_standby.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <string>

namespace capstan::ap {

TEST_CASE("AP expiry: a standby joins a backlog only if it stands still, for keys of any size") {
  for (const std::uint64_t rows : {1U, 10U, 1000U, 1'000'000U}) {
    for (const std::uint64_t rows_per_tick : {0U, 1U, 512U}) {
      CAPTURE(rows);
      CAPTURE(rows_per_tick);
      ExpiryStandby standby;
      bool has_joined = false;
      std::uint64_t removed = 0;
      for (Micros now = 0; now < 2 * ExpiryStandby::kShift; now += 50 * kMillisecond) {
        removed += rows_per_tick;
        ExpiryStandby::RowsByKey overdue;
        for (std::uint64_t i = 0; i < ExpiryStandby::kBacklogKeys; ++i) {
          overdue[std::to_string(removed / rows + i)] = i == 0 ? rows - removed % rows : rows;
        }
        has_joined |= standby.may_expire(overdue, 1, now);
      }
      CHECK(has_joined == (rows_per_tick == 0));
    }
  }
}

}  // namespace capstan::ap
