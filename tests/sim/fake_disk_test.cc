#include "sim/fake_disk.h"

#include <doctest/doctest.h>

#include <cstdint>
#include <vector>

#include "sim/memory_store.h"

namespace capstan::sim {
namespace {

// A store whose writes take 100 us once it is timed.
struct DiskRig : MemoryStore {
  void make_timed() {
    reopen({.time = &time,
            .write_time = [] { return 100; },
            .job_time = [](FakeDisk::Job) { return 1'000; },
            .post = [](FakeDisk::Completion done) { done(); }});
  }
  void append() {
    disk->append({{RecordType::kMark, "m", nullptr}},
                 [this](std::uint64_t at) { done.push_back(at); });
  }

  VirtualTime time;
  std::vector<std::uint64_t> done;
};

TEST_CASE_FIXTURE(DiskRig, "fake disk: a crash keeps the durable records that are not released") {
  append();
  append();
  disk->held = true;
  CHECK(!disk->work());
  disk->held = false;
  CHECK(disk->work());
  disk->release(2);
  append();
  reopen();
  CHECK(!disk->work());
  CHECK(done == std::vector<std::uint64_t>{1, 2});
  REQUIRE(disk->records() == 1);
  CHECK(disk->recovered()[0].position == 2);
}

TEST_CASE_FIXTURE(DiskRig, "fake disk: appends that wait for a write form the next group") {
  make_timed();
  for (int i = 0; i < 3; ++i) append();
  time.run_until(199);
  CHECK(disk->in_flight() == 2);
  time.run_until(200);
  CHECK(done == std::vector<std::uint64_t>{1, 2, 2});

  disk->stall(kSecond);
  append();
  time.run_until(kSecond);
  reopen();
  time.run_until(2 * kSecond);
  CHECK(disk->records() == 3);
  CHECK(done.size() == 3);
}

}  // namespace
}  // namespace capstan::sim
