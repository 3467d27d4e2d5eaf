#include "ap/engine/wal_writer.h"

#include <doctest/doctest.h>

#include "core/storage/memory_base.h"
#include "sim/fake_disk.h"

namespace capstan::ap {

TEST_CASE("wal writer: a reply waits for the records of its turn and of earlier turns") {
  MemoryBase base;
  sim::FakeDisk disk(base);
  WalWriter wal(disk);
  const auto released = [&](std::size_t records, bool has_room = true) {
    Ready ready;
    ready.records.resize(records);
    wal.park({});
    const std::size_t replies = wal.seal(std::move(ready), has_room).replies.size();
    wal.write({});
    return replies;
  };
  CHECK(released(0) == 1);
  CHECK(released(1) + released(0) == 0);
  CHECK(!wal.has_durable());
  disk.work();
  SUBCASE("until they are durable") {
    CHECK(wal.pop_durable().outputs.replies.size() == 2);
    CHECK(wal.idle());
  }
  SUBCASE("unless it promises no durability and memory is available") {
    disk.sync_policy = Durability::kNone;
    CHECK(released(1) == 1);
    CHECK(released(1, false) == 0);
  }
  SUBCASE("or the disk stalls") {
    released(1);
    for (Micros waited = kTick; !wal.pressure().stalled(); waited += kTick) {
      const WalWriter::Abandoned replies = wal.tick();
      CHECK(replies.durable.size() == (waited == Backpressure::kReplyDelayMax ? 2 : 0));
      CHECK(replies.uncertain.size() == (wal.pressure().stalled() ? 1 : 0));
    }
    CHECK(wal.pop_durable().outputs.replies.empty());
  }
}

}  // namespace capstan::ap
