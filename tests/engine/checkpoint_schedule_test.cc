#include "engine/checkpoint_schedule.h"

#include <doctest/doctest.h>

#include <vector>

using namespace capstan;

namespace {

EngineConfig member(std::uint64_t self, std::size_t count) {
  EngineConfig config;
  for (std::uint64_t id = 1; id <= count; ++id) config.members.push_back({{id}, ""});
  config.self = {self};
  config.checkpoint_table_bytes = 900;
  config.checkpoint_interval = 90;
  return config;
}

}  // namespace

TEST_CASE("checkpoints: members that take the same writes never begin one together") {
  std::vector<CheckpointSchedule> schedules;
  for (std::uint64_t id = 1; id <= 3; ++id) schedules.emplace_back(member(id, 3));
  std::vector<std::size_t> table(3, 0);
  std::vector<int> begun(3, 0);
  for (int step = 0; step < 90; ++step) {
    int now_begun = 0;
    for (std::size_t i = 0; i < 3; ++i) {
      table[i] += 100;
      if (!schedules[i].due(table[i], 0)) continue;
      schedules[i].begun(0, 0);
      table[i] = 0;
      ++begun[i];
      ++now_begun;
    }
    CHECK(now_begun <= 1);
  }
  CHECK(begun == std::vector<int>{10, 10, 10});
}

TEST_CASE("checkpoints: without many writes time makes one due, counted from the first look") {
  CheckpointSchedule last(member(3, 3));
  CHECK(!last.due(1, 1000));
  CHECK(!last.due(1, 1089));
  CHECK(last.due(1, 1090));
  last.begun(1, 1090);
  CHECK(!last.due(899, 1179));
  CHECK(last.due(900, 1179));
  CHECK(last.due(1, 1180));
  CheckpointSchedule first(member(1, 3));
  CHECK(!first.due(1, 1000));
  CHECK(first.due(1, 1030));
}

TEST_CASE("checkpoints: a late one slows the writers down, and a timely one does not") {
  constexpr std::size_t kMiB = 1 << 20, kBatch = kMiB / 4;
  EngineConfig config = member(1, 1);  // with the default sizes of an AP node
  config.checkpoint_table_bytes = 40 * kMiB;
  config.memtable_bytes_max = 96 * kMiB;
  for (const Micros usual : {kSecond, 10 * kSecond}) {
    CheckpointSchedule schedule(config);
    schedule.begun(40 * kMiB, 0);
    schedule.done(usual);
    schedule.begun(40 * kMiB, usual);
    // This writer fills the next memtable just as the checkpoint ends.
    for (Micros mib = 0; mib <= 40; ++mib) {
      CHECK(schedule.has_room(static_cast<std::size_t>(mib) * kMiB, usual + usual * mib / 40));
    }
    // This one takes all room, while the checkpoint lasts four times as long as usual.
    std::size_t bytes = 0;
    Micros served_at = usual, longest_wait = 0;
    for (Micros now = usual; now < 5 * usual; now += kTick) {
      for (; schedule.has_room(bytes, now); served_at = now) bytes += kBatch;
      longest_wait = std::max(longest_wait, now - served_at);
    }
    CHECK(longest_wait < usual / 3);
    CHECK(bytes <= 56 * kMiB);
  }
}

TEST_CASE("checkpoints: the memtable is bounded without a memory limit too") {
  CheckpointSchedule schedule(member(1, 1));  // of 900 bytes
  schedule.begun(900, 0);
  CHECK(schedule.has_room(7100, 100 * kSecond));
  CHECK(!schedule.has_room(7200, 100'000 * kSecond));
}

TEST_CASE("checkpoints: both memtables together stay within their limit") {
  EngineConfig config = member(1, 1);
  config.memtable_bytes_max = 2100;
  CheckpointSchedule schedule(config);
  schedule.begun(900, 0);
  schedule.done(kSecond);
  schedule.begun(900, kSecond);
  CHECK(schedule.has_room(399, kSecond));
  CHECK(!schedule.has_room(400, kSecond));
  CHECK(schedule.has_room(1199, 1000 * kSecond));
  CHECK(!schedule.has_room(1200, 1000 * kSecond));
  schedule.begun(5000, 100 * kSecond);  // one large request
  CHECK(schedule.has_room(300, 101 * kSecond));
  CHECK(!schedule.has_room(450, 200 * kSecond));
}

TEST_CASE("checkpoint schedule: the stores of a node share the memtable sizes") {
  EngineConfig config = member(1, 1);
  config.memtable_bytes_max = 2100;
  config.memtables = std::make_shared<MemtableUsage>();
  CheckpointSchedule large(config), small(config);
  CHECK(!large.due(800, 0));  // an idle store reserves nothing
  {
    CheckpointSchedule closed(config);
    CHECK(!closed.due(100, 0));
    CHECK(large.due(800, 0));
  }
  CHECK(!large.due(800, 0));
  large.begun(900, 0);
  CHECK(large.has_room(399, 0));
  small.begun(800, 0);
  CHECK(large.has_room(132, 0));
  CHECK(!large.has_room(133, 0));
  small.done(1);
  CHECK(large.has_room(399, 1));
}
