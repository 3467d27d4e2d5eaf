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

TEST_CASE(
    "checkpoints: the table grows as fast as half of what the last one took, and not for ever") {
  CheckpointSchedule schedule(member(1, 1));  // of 900 bytes
  schedule.begun(900, 0);
  CHECK(schedule.has_room(1799, 0));  // two parts at once
  CHECK(!schedule.has_room(1800, kSecond));
  schedule.done(kSecond);
  schedule.begun(1800, kSecond);
  CHECK(!schedule.has_room(1800, kSecond));
  CHECK(schedule.has_room(2249, 2 * kSecond));
  CHECK(!schedule.has_room(2250, 2 * kSecond));
  CHECK(schedule.has_room(7199, 100 * kSecond));
  CHECK(!schedule.has_room(7200, 100 * kSecond));
}

TEST_CASE("checkpoints: both memtables together stay within their limit") {
  EngineConfig config = member(1, 1);
  config.memtable_bytes_max = 2100;
  CheckpointSchedule schedule(config);
  schedule.begun(900, 0);
  schedule.done(kSecond);
  schedule.begun(900, kSecond);
  CHECK(schedule.has_room(899, kSecond));
  CHECK(!schedule.has_room(900, kSecond));
  CHECK(schedule.has_room(1199, 100 * kSecond));
  CHECK(!schedule.has_room(1200, 100 * kSecond));
  schedule.begun(5000, 100 * kSecond);  // one large request
  CHECK(schedule.has_room(300, 100 * kSecond));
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
  CHECK(large.has_room(899, 0));
  small.begun(800, 0);
  CHECK(large.has_room(299, 0));
  CHECK(!large.has_room(400, 0));
  small.done(1);
  CHECK(large.has_room(899, 1));
}
