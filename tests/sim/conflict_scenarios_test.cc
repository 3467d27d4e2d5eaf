#include "tests/sim/conflict_scenarios.h"

namespace capstan::sim {

TEST_CASE("conflict log: it outlives disks, members and switches, and is in backups") {
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(mode);
    CHECK(conflicts_outlive_disks(mode) == "");
    CHECK(conflicts_outlive_removal(mode) == "");
    CHECK(backup_has_conflicts(mode) == "");
    CHECK(old_copy_lists_late_writes(mode) == "");
    for (const Micros delay : {Micros{0}, 3 * kMillisecond, kSecond}) {
      CHECK(conflicts_outlive_switch(mode, delay) == "");
    }
  }
}

}  // namespace capstan::sim
