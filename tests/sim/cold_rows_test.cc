// Requests for rows that are not in memory, in virtual time.
#include <doctest/doctest.h>

#include "tests/sim/cold_row_scenarios.h"

namespace capstan::sim {

TEST_CASE("cold rows: other reads continue during a load") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) CHECK(hot_read_passes_cold_reads(mode) == "");
}

TEST_CASE("cold rows: the writes of a connection keep their order") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) CHECK(writes_keep_their_order(mode) == "");
}

TEST_CASE("cold rows: a write whose load hangs is refused and has no effect") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    ColdNode node(mode);
    node.send("w", PutRequest{"absent", "new"});
    node.world.cluster.wait(6 * kSecond);
    CHECK(node.answered == "w!");
    CHECK(node.world.cluster.node(0).machine()->ready());
    node.finish_loads();
    CHECK_FALSE(node.world.has_key(1, "absent"));
  }
}

}  // namespace capstan::sim
