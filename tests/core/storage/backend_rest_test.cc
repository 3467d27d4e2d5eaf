// The disk thread gives back the backend's memory only when the store takes few writes.
#include <doctest/doctest.h>

#include <chrono>
#include <future>
#include <thread>

#include "core/storage/disk_thread.h"
#include "tests/support/fault_fs.h"

namespace capstan::net {
namespace {

// An empty backend. The maintenance step after its one job waits for the test.
struct PausingBase final : Base {
  Result<std::optional<std::string>> get(Space, ByteView) const override { return {}; }
  Status scan(Space, ByteView, ByteView, const Visitor&) const override { return {}; }
  Status scan_back(Space, ByteView, ByteView, const Visitor&) const override { return {}; }
  Result<std::unique_ptr<BaseView>> view() const override { return nullptr; }
  Status install() override { return {}; }
  Status write(Generation, const ChangeSource&) override { return {}; }
  std::uint64_t bytes_used() const override { return 0; }
  std::uint64_t bytes_live() const override { return 0; }

  Status drop_staged() override {
    has_worked = true;
    return {};
  }
  Result<std::optional<Micros>> maintain(Micros) override {
    if (!has_worked) return std::nullopt;
    paused.set_value();
    resumed.get_future().wait();
    return std::nullopt;
  }
  void rest() override { rested.set_value(std::chrono::steady_clock::now()); }

  bool has_worked = false;
  std::promise<void> paused, resumed;
  std::promise<std::chrono::steady_clock::time_point> rested;
};

TEST_CASE("disk thread: the backend rests only after a period with few writes") {
  constexpr std::chrono::microseconds kPeriod(100 * kMillisecond);
  test::FaultFs fs;
  const std::unique_ptr<Directory> directory = fs.directory("wal");
  PausingBase base;
  DiskThreadOptions options;
  options.free_bytes_min = 0;
  options.free_share_min = 0;
  options.rest_after = kPeriod.count();
  auto log = Wal::open(*directory,
                       {.cluster = {1}, .node = {2}, .segment_bytes = 1 << 20, .salt_seed = 3});
  DiskThread disk(*directory, std::move(log.value().wal), base, options, [] {});
  disk.drop_staged();
  base.paused.get_future().wait();
  for (std::uint64_t written = 0; written < 5; ++written) {
    disk.append({{RecordType::kEntry, "r", shared_bytes(std::string(256 << 10, 'b'))}},
                [](std::uint64_t) {});
    while (disk.figures().records == written) std::this_thread::sleep_for(kPeriod / 100);
  }
  std::this_thread::sleep_for(kPeriod);
  const auto last_write = std::chrono::steady_clock::now();
  base.resumed.set_value();
  CHECK((base.rested.get_future().get() - last_write >= kPeriod));
}

}  // namespace
}  // namespace capstan::net
