#include "core/storage/disk_space.h"

#include <doctest/doctest.h>

#include "tests/support/fault_fs.h"

namespace capstan {
namespace {

struct SmallVolume {
  static constexpr std::size_t kSegment = 65536;
  SmallVolume() {
    space.set_reserve(kSegment, 0);
    resize(10);
  }
  void resize(std::size_t segments) {
    fs.set_capacity(segments * kSegment + 100);
    REQUIRE(space.measured(*directory->space(), *wal));
    while (space.needs_spare(*wal)) REQUIRE(space.maintain_spares(*wal, true));
  }
  void append() {
    const Record record{RecordType::kEntry, std::string(4000, 'r'), nullptr};
    space.wal_written(*wal, wal->append(std::span(&record, 1)).has_value());
  }

  test::FaultFs fs;
  std::unique_ptr<Directory> directory = fs.directory("wal");
  std::unique_ptr<Wal> wal = std::move(
      Wal::open(*directory, {.cluster = {7}, .node = {9}, .segment_bytes = kSegment})->wal);
  DiskSpace space{2};
};

TEST_CASE_FIXTURE(SmallVolume, "disk space: writes, replication and deletes stop in this order") {
  CHECK(space.problem().empty());
  resize(3);
  CHECK(!space.writes_allowed());
  CHECK(space.problem().contains("can never"));
  CHECK(space.replication_allowed());
  CHECK(!space.replication_allowed(3 * kSegment));
  while (space.replication_allowed()) append();
  CHECK(space.deletes_allowed());
  while (space.deletes_allowed()) append();
  resize(10);
  append();
  CHECK((space.writes_allowed() && space.replication_allowed() && space.deletes_allowed()));
}

TEST_CASE_FIXTURE(SmallVolume, "disk space: a checkpoint that does not fit gets a spare's space") {
  resize(3);
  CHECK(wal->spares() == 2);
  space.backend_written(false);
  resize(3);
  resize(3);
  CHECK(wal->spares() == 1);
  space.backend_written(true);
  CHECK(!space.writes_allowed());
  resize(10);
  CHECK(wal->spares() == 2);
  CHECK(space.writes_allowed());
}

TEST_CASE("disk space: giving a spare to a checkpoint never pauses replication") {
  for (int records = 0; records < 14; ++records) {  // every fill level of the active segment
    CAPTURE(records);
    SmallVolume volume;
    volume.resize(3);
    while (volume.wal->spares() == 2) volume.append();
    for (int i = 0; i < records; ++i) volume.append();
    volume.space.backend_written(false);
    volume.resize(3);
    volume.resize(2);  // another program takes the space
    CHECK(volume.space.replication_allowed(SmallVolume::kSegment / 32));
  }
}

TEST_CASE_FIXTURE(SmallVolume, "disk space: a checkpoint gets the last spare after a rollover") {
  resize(3);
  while (wal->spares() == 2) append();
  space.backend_written(false);
  resize(3);
  CHECK(directory->space()->free_bytes >= kSegment);
  append();
  CHECK(space.deletes_allowed());
  space.backend_written(true);
  REQUIRE(wal->release(wal->position()));
  resize(3);
  CHECK(wal->spares() > 0);
}

}  // namespace
}  // namespace capstan
