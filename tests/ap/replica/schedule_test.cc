#include "tests/ap/replica/schedule.h"

#include <doctest/doctest.h>

#include "tests/support/asked.h"

namespace capstan::ap::test {
namespace {

Schedule::Counts run_all(ScheduleOptions options, std::uint64_t count) {
  Schedule::Counts total;
  for (std::uint64_t seed = 1; seed <= count; ++seed) {
    options.seed = seed;
    Schedule schedule(options);
    const std::string broken = schedule.run();
    INFO("seed ", seed, " nodes ", options.nodes);
    REQUIRE(broken == "");
    total.writes += schedule.counts().writes;
    total.losses += schedule.counts().losses;
    total.syncs += schedule.counts().syncs;
    total.full_syncs += schedule.counts().full_syncs;
    total.crashes += schedule.counts().crashes;
    total.ends += schedule.counts().ends;
    total.siblings += schedule.counts().siblings;
    total.relayed += schedule.counts().relayed;
    total.compared += schedule.counts().compared;
  }
  // The schedules must really do what they are for.
  CHECK(total.writes > 30 * count);
  CHECK(total.syncs > count);
  CHECK(total.ends > count / 2);
  CHECK(total.siblings > count / 20);
  MESSAGE("schedules ", count, ", writes ", total.writes, ", losses ", total.losses, ", syncs ",
          total.syncs, " and ", total.full_syncs, " full, compared ", total.compared, ", crashes ", total.crashes);
  return total;
}

}  // namespace

TEST_CASE("schedules: three replicas agree and account for every write, whatever is lost") {
  run_all({.nodes = 3}, capstan::test::share_of(600));
}

TEST_CASE("schedules: four replicas do too") {
  run_all({.nodes = 4}, capstan::test::share_of(300));
}

TEST_CASE("schedules: replicas agree although disks are wiped and put back from old copies") {
  const std::uint64_t count = capstan::test::share_of(600);
  CHECK(run_all({.nodes = 3, .wipes = true}, count).compared > count / 200);
}

TEST_CASE("schedules: they do where writes are passed on, as in a large group") {
  const std::uint64_t count = capstan::test::share_of(300);
  CHECK(run_all({.nodes = 4, .push_all_max = 2}, count).relayed > count);
  CHECK(run_all({.nodes = 3, .wipes = true, .push_all_max = 2}, count).relayed > count);
}

TEST_CASE("schedules: replicas agree although old copies roll back their incarnation") {
  run_all({.nodes = 3, .wipes = true, .copies = true}, capstan::test::share_of(300));
}

}  // namespace capstan::ap::test
