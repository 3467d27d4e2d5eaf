// Two copies that no longer know what changed since they last agreed (ap/replica/sync_server.h).
#include <doctest/doctest.h>

#include "ap/wire/packed.h"
#include "tests/ap/engine/engine_world.h"

namespace capstan::ap::test {
namespace {

constexpr int kKeys = 40'000;

std::string key_of(int i) { return "key " + std::to_string(i); }

void write_all(EngineWorld& world, int from, int to, const std::string& value) {
  TxnRequest all;
  for (int i = from; i < to; ++i) {
    PutRequest put;
    put.key = key_of(i);
    put.value = value;
    all.success.push_back({std::move(put)});
  }
  world.get(1, std::move(all));
}

}  // namespace

TEST_CASE("compare: of a copy from an old backup only the cells that differ travel") {
  EngineWorld world(3);
  for (int i = 0; i < kKeys; i += 1000) write_all(world, i, i + 1000, "then");
  world.run(200);  // with its checkpoint
  world.crash(0);
  const EngineWorld::Backup backup = world.back_up(0);
  world.start(0);
  write_all(world, 0, 300, "now");
  for (int i = 300; i < 320; ++i) world.erase(2, key_of(i));
  world.run(2000);
  REQUIRE(world.status(1).tombstones == 0);  // what was deleted when, nobody knows any more

  world.crash(0);
  world.restore(0, backup);
  std::size_t symbols = 0, cells = 0, bytes = 0;
  world.on_send = [&](std::size_t, const Message& message) {
    if (const auto* sketch = std::get_if<Sketch>(&message.body)) symbols += sketch->symbols.size();
    if (const auto* slice = std::get_if<SyncSlice>(&message.body)) {
      cells += std::get<SyncSlice>(*unpack(Kind::kSyncSlice, slice->packed)).cells.size();
    }
    const bool syncs = std::holds_alternative<Sketch>(message.body) ||
                       std::holds_alternative<SyncSlice>(message.body);
    bytes += syncs ? pack(message.body).size() : 0;
  };
  world.start(0);
  CHECK(world.run_until_equal(200) >= 0);
  CHECK(world.read(0, key_of(7)) == "now");
  CHECK(world.read(0, key_of(700)) == "then");
  CHECK(!world.read(0, key_of(310)));
  CHECK(cells == 300);
  CHECK(symbols <= 1024);
  CHECK(bytes < 60'000);  // of some 700,000 that whole buckets have
}

}  // namespace capstan::ap::test
