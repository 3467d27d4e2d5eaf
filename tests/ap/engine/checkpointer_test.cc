#include "ap/engine/checkpointer.h"

#include <doctest/doctest.h>

#include "core/storage/memory_base.h"
#include "sim/fake_disk.h"

namespace capstan::ap {

TEST_CASE("checkpointer: the WAL release and an outgoing copy wait for the checkpoint") {
  const EngineConfig config;
  const Now now;
  MemoryBase base;
  Table table(base);
  sim::FakeDisk disk(base);
  JobQueue jobs(config, table);
  Checkpointer checkpointer(config, now, table, base, disk, jobs);
  table.put(Space::kMeta, "k", "v");
  CHECK(!checkpointer.prepare(0));
  const auto copy = checkpointer.open_copy();
  CHECK(!checkpointer.open_copy());
  REQUIRE(checkpointer.prepare(1));
  checkpointer.write();
  for (const std::uint64_t position : {7u, 8u, 9u}) checkpointer.wal_durable(position);
  checkpointer.prepare(0);
  CHECK(disk.log.released == 0);
  CHECK(!copy->next());
  disk.work();
  checkpointer.prepare(0);
  CHECK(disk.log.released == 8);  // the first batch after the freeze
  CHECK(copy->next()->has_value());
  checkpointer.stop();
  CHECK(copy->next()->error().reason == Reason::kShuttingDown);
}

}  // namespace capstan::ap
