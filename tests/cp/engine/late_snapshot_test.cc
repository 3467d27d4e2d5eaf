#include "tests/cp/engine/late_snapshot.h"

#include <doctest/doctest.h>

namespace capstan::test {

TEST_CASE("snapshot: a follower keeps the acknowledged entries that follow it") {
  CHECK(late_snapshot_keeps_entries(false));
  CHECK(late_snapshot_keeps_entries(true));
}

}  // namespace capstan::test
