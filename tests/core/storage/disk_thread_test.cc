#include "core/storage/disk_thread.h"

#include <doctest/doctest.h>
#include <sched.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "core/storage/memory_base.h"
#include "tests/support/fault_fs.h"
#include "tests/support/temp_dir.h"

namespace capstan::net {
namespace {

using test::FaultFs;

constexpr WalOptions kWalOptions{
    .cluster = {1}, .node = {2}, .segment_bytes = 64 * 1024, .salt_seed = 3};

// What the loop does: sleeps until woken, then delivers.
class Loop {
 public:
  std::function<void()> wake() {
    return [this] {
      const std::scoped_lock lock(mutex_);
      woken_ = true;
      wakes_.notify_one();
    };
  }
  // Delivers until `done` says so.
  void run(DiskThread& disk, const std::function<bool()>& done) {
    while (!done()) {
      {
        std::unique_lock lock(mutex_);
        wakes_.wait(lock, [&] { return woken_; });
        woken_ = false;
      }
      disk.deliver();
    }
  }

 private:
  std::mutex mutex_;
  std::condition_variable wakes_;
  bool woken_ = false;
};

std::vector<Record> records(const std::string& text, std::size_t bytes = 0) {
  return {{RecordType::kEntry, text, shared_bytes(std::string(bytes, 'b'))}};
}

// A WAL on a simulated file system, a backend in memory and a loop.
struct SmallDisk {
  SmallDisk() {
    options.free_bytes_min = 1000;
    options.free_share_min = 0;
    options.space_check_interval = 2 * kMillisecond;
    options.seal_after = 1 * kMillisecond;
  }
  Wal::Recovery recover() const {
    Result<Wal::Recovery> log = Wal::open(*directory, kWalOptions);
    REQUIRE(log.has_value());
    return *std::move(log);
  }
  // The first thread takes `wal`. A later one opens the WAL again.
  DiskThread start(Base& backend) {
    return {*directory, wal ? std::move(wal) : recover().wal, backend, options, loop.wake()};
  }
  std::vector<std::string> heads() {
    directory = fs.directory("wal");  // a crash invalidates the handle
    const Wal::Recovery log = recover();
    CHECK(!log.impaired);
    std::vector<std::string> heads;
    for (const RecoveredRecord& record : log.records) heads.push_back(record.head);
    return heads;
  }

  FaultFs fs;
  MemoryBase base;
  Loop loop;
  std::unique_ptr<Directory> directory = fs.directory("wal");
  std::unique_ptr<Wal> wal = recover().wal;
  DiskThreadOptions options;
};

TEST_CASE("disk thread: everything appended is called back in order, durable, positions growing") {
  for (const Durability durability :
       {Durability::kSync, Durability::kInterval, Durability::kNone}) {
    SmallDisk small;
    small.options.durability = durability;
    std::vector<std::string> texts;
    {
      DiskThread disk = small.start(small.base);
      CHECK(disk.durability() == durability);
      int called = 0;
      std::uint64_t last = 0;
      for (int i = 0; i < 500; ++i) {
        texts.push_back("r" + std::to_string(i));
        disk.append(records(texts.back(), static_cast<std::size_t>(i)),
                    [&, i](std::uint64_t position) {
                      CHECK(called++ == i);
                      CHECK(position >= last);
                      last = position;
                    });
        if (i % 100 == 0) disk.deliver();
      }
      small.loop.run(disk, [&] { return called == 500; });
      const DiskThread::Figures figures = disk.figures();
      CHECK(figures.records == 500);
      CHECK(figures.groups <= 500);
      CHECK(disk.wal_bytes() > 0);
    }
    if (durability != Durability::kNone) small.fs.crash([](std::size_t) { return false; }, 0);
    CHECK(small.heads() == texts);
  }
}

TEST_CASE_FIXTURE(SmallDisk,
                  "disk thread: with sync, nothing is called back before its sync returned") {
  std::atomic<std::uint64_t> syncs = 0;
  fs.set_hook([&](const FaultFs::Call& call) -> std::optional<Error> {
    if (call.op == FaultFs::Op::kSync && call.path.ends_with(".wal")) ++syncs;
    return std::nullopt;
  });
  options.spares = 0;
  DiskThread disk = start(base);
  std::uint64_t before = syncs;
  for (int i = 0; i < 20; ++i) {
    bool done = false;
    disk.append(records("x"), [&](std::uint64_t) {
      CHECK(syncs > before);
      done = true;
    });
    loop.run(disk, [&] { return done; });
    before = syncs;
  }
}

TEST_CASE_FIXTURE(SmallDisk, "disk thread: what arrives during a sync shares the next group") {
  std::mutex mutex;
  std::condition_variable changed;
  bool in_sync = false, let_go = false;
  fs.set_hook([&](const FaultFs::Call& call) -> std::optional<Error> {
    if (call.op != FaultFs::Op::kSync || !call.path.ends_with(".wal")) return std::nullopt;
    std::unique_lock lock(mutex);
    in_sync = true;
    changed.notify_all();
    changed.wait(lock, [&] { return let_go; });
    return std::nullopt;
  });
  options.spares = 0;
  DiskThread disk = start(base);
  std::vector<std::uint64_t> positions;
  const auto note = [&](std::uint64_t position) { positions.push_back(position); };
  disk.append(records("first"), note);
  {
    std::unique_lock lock(mutex);
    changed.wait(lock, [&] { return in_sync; });
  }
  for (int i = 0; i < 30; ++i) disk.append(records("meanwhile"), note);
  {
    const std::scoped_lock lock(mutex);
    let_go = true;
    changed.notify_all();
  }
  loop.run(disk, [&] { return positions.size() == 31; });
  CHECK(positions[1] > positions[0]);
  for (std::size_t i = 1; i < positions.size(); ++i) CHECK(positions[i] == positions[1]);
}

TEST_CASE_FIXTURE(SmallDisk,
                  "disk thread: an append of many megabytes is split, and all of it comes back") {
  {
    DiskThread disk = start(base);
    std::vector<Record> many;
    for (int i = 0; i < 40; ++i) {
      many.push_back({RecordType::kEntry, std::to_string(i),
                      shared_bytes(std::string(i == 20 ? 4'000'000 : 200'000, 'm'))});
    }
    std::uint64_t position = 0;
    disk.append(std::move(many), [&](std::uint64_t at) { position = at; });
    loop.run(disk, [&] { return position != 0; });
    CHECK(position == 1);  // of its first group: releasing below it loses none of them
    CHECK(disk.figures().groups > 8);
  }
  CHECK(heads().size() == 40);
}

TEST_CASE_FIXTURE(
    SmallDisk,
    "disk thread: checkpoints, stages and installs happen in the order they were asked for") {
  DiskThread disk = start(base);
  Table table(base);
  table.put(Space::kNow, "k", "checkpointed");
  std::string order;
  disk.checkpoint(table.freeze(), [&] {
    table.thaw_done();
    order += "c";
  });
  table.put(Space::kNow, "l", "active");
  loop.run(disk, [&] { return order == "c"; });
  CHECK(*table.get(Space::kNow, "k") == "checkpointed");
  disk.stage({{Space::kNow, "never", "x"}}, [&] { order += "s"; });
  disk.drop_staged();
  disk.stage({{Space::kNow, "k", "staged"}}, [&] { order += "s"; });
  disk.install([&] {
    table.reset();
    order += "i";
  });
  loop.run(disk, [&] { return order == "cssi"; });
  CHECK(*table.get(Space::kNow, "k") == "staged");
  CHECK(table.get(Space::kNow, "l") == std::nullopt);
  CHECK(table.get(Space::kNow, "never") == std::nullopt);
  CHECK(disk.figures().checkpoint_micros.count() == 1);
}

TEST_CASE_FIXTURE(SmallDisk, "disk thread: it reads the WAL for a follower at normal priority") {
  std::atomic<int> policy = -1;
  int usual = -1;
  MemoryBase backend;
  const std::uint64_t position = wal->append(records("entry")).value();
  REQUIRE(wal->sync().has_value());
  // FaultFs is not thread-safe, so the reading thread gets a copy that nothing writes to.
  FaultFs copy;
  for (const std::string& name : fs.names("wal")) {
    copy.set_image("wal/" + name, fs.image("wal/" + name));
  }
  const std::unique_ptr<Directory> copied = copy.directory("wal");
  copy.set_hook([&](const FaultFs::Call& call) -> std::optional<Error> {
    if (call.op == FaultFs::Op::kRead) policy = ::sched_getscheduler(0);
    return std::nullopt;
  });
  std::thread([&] {
    // CTest may have started the suite at idle priority, which new threads inherit.
    const sched_param none{};
    ::sched_setscheduler(0, SCHED_OTHER, &none);
    usual = ::sched_getscheduler(0);
    DiskThread disk(*copied, std::move(wal), backend, options, loop.wake());
    bool read = false;
    disk.read_log(position, 4096, [&](const std::vector<RecoveredRecord>&) { read = true; });
    loop.run(disk, [&] { return read; });
  }).join();
  CHECK(policy == usual);
}

TEST_CASE_FIXTURE(SmallDisk,
                  "disk thread: over LMDB, reads on the loop go on while the keeper commits") {
  const test::TempDir temp;
  const auto lmdb = *open_lmdb_base(temp.path(), 1 << 26);
  DiskThread disk = start(*lmdb);
  Table table(*lmdb);
  int rounds = 0;
  for (int i = 0; i < 20; ++i) {
    for (int k = 0; k < 200; ++k) table.put(Space::kNow, std::to_string(k), std::to_string(i));
    disk.checkpoint(table.freeze(), [&] {
      table.thaw_done();
      ++rounds;
    });
    while (rounds <= i) {
      for (int k = 0; k < 50; ++k) {
        CHECK(*table.get(Space::kNow, std::to_string(k)) == std::to_string(i));
      }
      int seen = 0;
      table.scan(Space::kNow, "", "", [&](ByteView, ByteView value) {
        CHECK(value == std::to_string(i));
        ++seen;
        return true;
      });
      CHECK(seen == 200);
      disk.deliver();
    }
  }
}

TEST_CASE_FIXTURE(
    SmallDisk,
    "disk thread: a full disk refuses writes, keeps what was begun, and recovers by itself") {
  std::atomic<bool> full = false;
  fs.set_hook([&](const FaultFs::Call& call) -> std::optional<Error> {
    const bool grows = call.op == FaultFs::Op::kCreate;
    if (full && grows) return Error{ErrorCode::kNoSpace, "No space left on device"};
    return std::nullopt;
  });
  std::size_t called = 0, sent = 0;
  {
    DiskThread disk = start(base);
    full = true;
    for (; sent < 60; ++sent) {
      disk.append(records("r" + std::to_string(sent), 6000), [&](std::uint64_t) { ++called; });
    }
    // Three segments hold about 24; then it must stop, and say so.
    while (disk.writes_allowed()) std::this_thread::yield();
    disk.deliver();
    CHECK(called < sent);
    full = false;
    loop.run(disk, [&] { return called == sent; });
    while (!disk.writes_allowed()) std::this_thread::yield();
  }
  CHECK(heads().size() == 60);
}

TEST_CASE_FIXTURE(
    SmallDisk,
    "disk thread: on a full disk, what a checkpoint releases lets waiting writes through") {
  while (*wal->prepare_spares(1) == Wal::Spares::kFilling) {
  }
  fs.set_hook([](const FaultFs::Call& call) -> std::optional<Error> {
    if (call.op != FaultFs::Op::kCreate) return std::nullopt;
    return Error{ErrorCode::kNoSpace, "No space left on device"};
  });
  options.spares = 0;
  DiskThread disk = start(base);
  std::vector<std::uint64_t> positions;
  while (disk.writes_allowed()) {  // two segments fill, then a third is refused
    const std::size_t before = positions.size();
    disk.append(records("r", 6000), [&](std::uint64_t position) { positions.push_back(position); });
    while (disk.writes_allowed() && positions.size() == before) disk.deliver();
  }
  CHECK(positions.size() > 8);
  const std::size_t stuck = positions.size();
  disk.release(positions.back());
  loop.run(disk, [&] { return positions.size() > stuck; });
}

TEST_CASE_FIXTURE(
    SmallDisk,
    "disk thread: below the free space asked for, writes are refused until there is more") {
  options.spares = 0;
  const std::uint64_t used = directory->space()->total_bytes - directory->space()->free_bytes;
  fs.set_capacity(used + options.free_bytes_min - 1);
  {
    const DiskThread disk = start(base);
    CHECK(!disk.writes_allowed());
  }
  fs.set_capacity(used + options.free_bytes_min);
  const DiskThread disk = start(base);
  CHECK(disk.writes_allowed());
}

TEST_CASE_FIXTURE(SmallDisk,
                  "disk thread: a full base holds its checkpoint back and lets it through later") {
  base.fail_writes(Error{ErrorCode::kNoSpace, "full"});
  Table table(base);
  table.put(Space::kNow, "k", "v");
  bool done = false;
  {
    DiskThread disk = start(base);
    disk.checkpoint(table.freeze(), [&] { done = true; });
    while (disk.writes_allowed()) std::this_thread::yield();
    CHECK(!done);
  }  // and the stop is not held up
  base.fail_writes(std::nullopt);
  DiskThread disk = start(base);
  table.thaw_done();
  table.put(Space::kNow, "k", "v");
  disk.checkpoint(table.freeze(), [&] { done = true; });
  loop.run(disk, [&] { return done; });
  CHECK(disk.writes_allowed());
  CHECK(*base.get(Space::kNow, "k") == "v");
}

TEST_CASE_FIXTURE(
    SmallDisk,
    "disk thread: a stop on a full disk writes nothing after the record that did not fit") {
  fs.set_capacity(kWalOptions.segment_bytes + 2000);
  {
    DiskThread disk = start(base);
    disk.append(records("large", kWalOptions.segment_bytes), [](std::uint64_t) {});
    while (disk.deletes_allowed()) std::this_thread::yield();
    disk.append(records("small"), [](std::uint64_t) {});
  }
  CHECK(heads().empty());
}

TEST_CASE_FIXTURE(SmallDisk, "disk thread: a sync that fails for lack of space waits for space") {
  SUBCASE("sync") { options.durability = Durability::kSync; }
  SUBCASE("interval") { options.durability = Durability::kInterval; }
  std::atomic<bool> full = true;
  fs.set_hook([&](const FaultFs::Call& call) -> std::optional<Error> {
    if (!full || call.op != FaultFs::Op::kSync) return std::nullopt;
    return Error{ErrorCode::kNoSpace, "No space left on device"};
  });
  {
    DiskThread disk = start(base);
    int acknowledged = 0;
    disk.append(records("first", 6000), [&](std::uint64_t) { ++acknowledged; });
    while (disk.deletes_allowed()) std::this_thread::yield();
    disk.append(records("second"), [&](std::uint64_t) { ++acknowledged; });
    disk.deliver();
    CHECK(acknowledged == (options.durability == Durability::kSync ? 0 : 1));
    CHECK(disk.space_problem().contains("no space for the WAL"));
    full = false;
    loop.run(disk, [&] { return acknowledged == 2; });
    while (!disk.writes_allowed()) std::this_thread::yield();
  }
  fs.crash([](std::size_t) { return false; }, 0);
  CHECK(heads() == std::vector<std::string>{"first", "second"});
}

// Runs `body` in a child and returns its exit code.
int exit_code_of(const std::function<void()>& body) {
  const pid_t child = ::fork();
  if (child == 0) {
    ::close(STDERR_FILENO);
    body();
    ::_exit(0);
  }
  int status = 0;
  ::waitpid(child, &status, 0);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

TEST_CASE("disk thread: a stop on a full disk exits with 74 if an acknowledged write is unsynced") {
  const auto stop_with = [](Durability durability) {
    return exit_code_of([=] {
      SmallDisk small;
      small.fs.set_hook([](const FaultFs::Call& call) -> std::optional<Error> {
        if (call.op != FaultFs::Op::kSync) return std::nullopt;
        return Error{ErrorCode::kNoSpace, "No space left on device"};
      });
      small.options.durability = durability;
      small.start(small.base).append(records("x"), [](std::uint64_t) {});
    });
  };
  CHECK(stop_with(Durability::kSync) == 0);
  CHECK(stop_with(Durability::kInterval) == 74);
}

TEST_CASE("disk thread: a failed sync, write or checkpoint ends the process with 74, unanswered") {
  const auto with_failing = [](FaultFs::Op op, bool base_fails) {
    return exit_code_of([=] {
      SmallDisk small;
      small.fs.set_hook([=](const FaultFs::Call& call) -> std::optional<Error> {
        if (base_fails || call.op != op) return std::nullopt;
        return Error{ErrorCode::kIo, "Input/output error"};
      });
      if (base_fails) small.base.fail_writes(Error{ErrorCode::kIo, "Input/output error"});
      small.options.spares = 0;
      DiskThread disk = small.start(small.base);
      Table table(small.base);
      bool answered = false;
      disk.append(records("x"), [&](std::uint64_t) { answered = !base_fails; });
      if (base_fails) disk.checkpoint(table.freeze(), [&] { answered = true; });
      small.loop.run(disk, [&] { return answered; });
    });
  };
  CHECK(with_failing(FaultFs::Op::kSync, false) == 74);
  CHECK(with_failing(FaultFs::Op::kWrite, false) == 74);
  CHECK(with_failing(FaultFs::Op::kSync, true) == 74);
}

TEST_CASE_FIXTURE(
    SmallDisk,
    "disk thread: a quiet log seals itself, so that its last group is provably durable") {
  std::atomic<int> writes = 0;
  fs.set_hook([&](const FaultFs::Call& call) -> std::optional<Error> {
    if (call.op == FaultFs::Op::kWrite && call.path.ends_with(".wal")) ++writes;
    return std::nullopt;
  });
  options.spares = 0;
  DiskThread disk = start(base);
  disk.append(records("last"), [](std::uint64_t) {});
  while (writes < 2) std::this_thread::yield();  // the group, then the seal
}

}  // namespace
}  // namespace capstan::net
