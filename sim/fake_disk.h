// The disk of every simulation and engine test. Like DiskThread, it has two ordered queues: appends
// go to the log, and jobs (checkpoints, installs, log reads) go to the backend.
//
//   manual  Requests wait until the owner calls work().
//   timed   Requests complete in virtual time. All waiting appends form one group commit. Jobs run
//           one at a time and take effect at their end.
//
// The log is a list in memory. A timed disk can use the real WAL instead. It then also seals the
// WAL after 10 ms without a write, and prepares spare segments.
//
// A crash is the destructor. Nothing completes afterwards, and `log` has only durable records.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "core/storage/disk.h"
#include "core/storage/wal.h"
#include "core/storage/wal_reader.h"
#include "core/util/check.h"
#include "sim/virtual_time.h"

namespace capstan::sim {

// The state that all disks of a node share.
struct Volume {
  // Each level includes the earlier ones (core/storage/disk_space.h).
  enum class Fill : std::uint8_t {
    kNone,
    kBelowReserve,
    kCheckpointsWait,
    kReplicationPaused,
    kWalWaits
  };
  Fill fill = Fill::kNone;  // survives restarts
  Micros stalled_until = 0;
};

struct MemoryLog {
  std::vector<RecoveredRecord> records;  // in order of position
  std::uint64_t position = 0;            // of the last group
  std::uint64_t released = 0;            // recovery skips the records below it
};

class FakeDisk final : public Disk {
 public:
  using Completion = std::move_only_function<void()>;
  enum class Job : std::uint8_t { kCheckpoint, kAmend, kReadLog, kStage, kInstall, kDropStaged };

  // The surroundings of a timed disk.
  struct Host {
    VirtualTime* time = nullptr;
    std::function<Micros()> write_time = {};
    std::function<Micros(Job)> job_time = {};
    // Runs a completion in a turn of the node. The completion of drop_staged() is null.
    std::function<void(Completion)> post = {};
    // A write or sync has failed, so the process must end.
    std::function<void(const Error&)> die = [](const Error&) { CAPSTAN_ASSERT(false); };
    const Volume* volume = nullptr;
    std::size_t log_read_bytes = SIZE_MAX;  // caps read_log()

    // Observers. The first two are called before the completions are posted.
    std::function<void(const std::vector<Record>&, std::uint64_t position)> synced = {};
    std::function<void(Job)> finished = {};
    std::function<void(const char* event)> count = [](const char*) {};
  };

  // A manual disk.
  explicit FakeDisk(Base& base) : base_(base) {}
  // A timed disk with a log in memory, or with `wal` in `directory`.
  FakeDisk(Base& base, Host host) : base_(base), host_(std::move(host)) {}
  FakeDisk(Base& base, Host host, Directory& directory, std::unique_ptr<Wal> wal)
      : base_(base), host_(std::move(host)), wal_(std::move(wal)), reader_(directory) {
    wal_->enable_sync_retries();
  }
  ~FakeDisk() override { *alive_ = false; }

  void append(std::vector<Record> records,
              std::move_only_function<void(std::uint64_t position)> done) override;
  void checkpoint(Table::Frozen frozen, Completion done) override;
  void amend(Amendment amendment, Completion done) override;
  void release(std::uint64_t position) override;
  void retain_log(std::uint64_t position) override;
  void read_log(std::uint64_t position, std::size_t bytes_max,
                std::move_only_function<void(std::vector<RecoveredRecord>)> done) override;
  void stage(std::vector<Change> changes, Completion done) override;
  void install(Completion done) override;
  void drop_staged() override;
  Durability durability() const override { return sync_policy; }
  bool writes_allowed() const override { return space && !filled(Fill::kBelowReserve); }
  bool replication_allowed() const override {
    return wal_space && !filled(Fill::kReplicationPaused);
  }
  bool deletes_allowed() const override { return !filled(Fill::kWalWaits); }
  std::uint64_t wal_bytes() const override { return wal_ ? wal_->bytes() : 0; }

  // Manual: completes the requests that are waiting and not held. Returns false if there are none.
  bool work();
  // Timed: nothing completes before `until`.
  void stall(Micros until) { stalled_until_ = until; }
  // The number of appends that are not durable yet.
  std::size_t in_flight() const { return appends_.size(); }
  // The records that a start finds in `log`, and their number.
  std::vector<RecoveredRecord> recovered() const;
  std::size_t records() const { return recovered().size(); }

  MemoryLog log;
  Durability sync_policy = Durability::kSync;
  bool past_kept = false;      // `log` keeps released records; otherwise read_log() finds nothing
  std::uint64_t retained = 0;  // see retain_log(); it overrides `past_kept` from there on
  bool space = true, wal_space = true;
  bool held = false, checkpoints_held = false;  // work() skips the appends, or the jobs
  bool eager = false;                   // a job takes effect at once, and work() only completes it
  std::function<void()> on_checkpoint;  // called before each is committed
  int checkpoints = 0, amendments = 0, installs = 0;
  int log_reads = 0;  // that found a record

 private:
  using Fill = Volume::Fill;
  struct Append {
    std::vector<Record> records;
    std::move_only_function<void(std::uint64_t)> done;
  };
  struct Queued {
    Job job;
    std::move_only_function<Status()> effect;
    Completion done;
  };

  bool filled(Fill level) const { return host_.volume != nullptr && host_.volume->fill >= level; }
  std::uint64_t store(std::vector<Record> group);
  std::vector<RecoveredRecord> read(std::uint64_t position, std::size_t bytes_max);
  void enqueue(Queued job);
  Status run(Queued& job);

  void next_group();
  void write_group(std::size_t appends, std::vector<Record> group);
  void finish_group(std::size_t appends, std::vector<Record> group, std::uint64_t position);
  void seal();
  void next_job();
  // Schedules `retry` if the error is a lack of space. Any other error ends the process.
  void retry_or_die(const Error& error, Completion retry);
  void die(const Error& error);
  // Schedules `event` unless the disk is destroyed by then.
  void later(Micros delay, Completion event);
  // Runs `event` after any stall, which can end early, and then after `delay`.
  void after_stall(Micros delay, Completion event, bool retry = false);

  Base& base_;
  Host host_;
  std::unique_ptr<Wal> wal_;
  std::optional<WalReader> reader_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::deque<Append> appends_;  // the first ones may be in the group that is being written
  std::deque<Queued> jobs_;
  bool writing_ = false, working_ = false;  // an event is scheduled for the appends, or the jobs
  bool dead_ = false;
  std::uint64_t unsealed_groups_ = 0;
  std::uint64_t release_ = 0;  // waits for the current write
  Micros stalled_until_ = 0;
};

}  // namespace capstan::sim
