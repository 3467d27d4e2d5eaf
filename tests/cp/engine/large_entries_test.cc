#include "tests/cp/engine/large_entries.h"

#include <doctest/doctest.h>

namespace capstan::test {
namespace {

TEST_CASE("large entries: replication resumes after the acknowledgements of a window are lost") {
  CHECK(full_window_survives_lost_acknowledgements());
}

TEST_CASE("large entries: probes do not repeat an entry while the follower stores it") {
  CHECK(copies_for_a_slow_disk(false) == 1);
}

TEST_CASE("large entries: a catch-up does not repeat an entry while the follower stores it") {
  CHECK(copies_for_a_slow_disk(true) == 1);
}

}  // namespace
}  // namespace capstan::test
