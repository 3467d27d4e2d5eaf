#include "tests/sim/cache_scenarios.h"

namespace capstan::sim {

TEST_CASE("local conditions: a replica reports two grants, and WATCH sees every change") {
  const capstan::test::KeyLayout keys;
  CHECK(two_grants_are_reported() == "");
  CHECK(watch_sees_an_unwritten_expiry() == "");
  CHECK(watch_sees_a_collected_key() == "");
}

TEST_CASE("quotas: a keyspace stays within its quota, and evicts only its own cold keys") {
  const capstan::test::KeyLayout keys;
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(mode);
    CHECK(full_keyspace_runs_what_adds_nothing(mode) == "");
    CHECK(keys_that_another_node_reads_stay(mode) == "");
  }
  CHECK(size_counts_each_write_once() == "");
  CHECK(inner_keyspace_keeps_its_keys() == "");
  CHECK(burst_waits_for_eviction() == "");
}

}  // namespace capstan::sim
