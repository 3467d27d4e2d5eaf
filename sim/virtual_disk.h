// The disk of a machine in simulated time: a log and a base in memory, and the time it takes to
// write there. What is not durable when the machine is killed is gone.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "core/storage/disk.h"
#include "core/util/random.h"
#include "sim/virtual_time.h"

namespace capstan::lab {

class VirtualDisk final : public Disk {
 public:
  using Completion = std::move_only_function<void()>;

  // What outlives the machine.
  struct Log {
    std::vector<RecoveredRecord> records;  // from `released` on; the rest is there to be read back
    std::uint64_t position = 0, released = 0;
  };

  // `post` has the machine hear of a completion. All of these outlive it.
  VirtualDisk(VirtualTime& time, Rng& rng, Log& log, Base& base,
              std::function<void(Completion)> post)
      : time_(time), rng_(rng), log_(log), base_(base), post_(std::move(post)) {}
  ~VirtualDisk() override { *alive_ = false; }
  VirtualDisk(const VirtualDisk&) = delete;
  VirtualDisk& operator=(const VirtualDisk&) = delete;

  void append(std::vector<Record> records,
              std::move_only_function<void(std::uint64_t position)> done) override;
  void checkpoint(Table::Frozen frozen, Completion done) override;
  void amend(Amendment amendment, Completion done) override;
  void release(std::uint64_t position) override { log_.released = position; }
  void read_log(std::uint64_t position, std::size_t bytes_max,
                std::move_only_function<void(std::vector<RecoveredRecord>)> done) override;
  void stage(std::vector<Change> changes, Completion done) override;
  void install(Completion done) override;
  void drop_staged() override;
  // Each write to the log takes so much longer.
  void slow_down(Micros by) { slower_by_ = by; }
  void set_durability(Durability durability) { durability_ = durability; }
  Durability durability() const override { return durability_; }
  bool writes_allowed() const override { return true; }
  std::uint64_t wal_bytes() const override { return 0; }

 private:
  struct Append {
    std::vector<Record> records;
    std::move_only_function<void(std::uint64_t)> done;
  };
  struct Job {
    std::move_only_function<Status()> run;
    Completion done;  // may be null
  };
  void later(Micros delay, Completion event);
  void write();
  Micros write_time();
  void keep(Job job);
  void work();

  VirtualTime& time_;
  Rng& rng_;
  Log& log_;
  Base& base_;
  std::function<void(Completion)> post_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
  std::vector<Append> waiting_;
  bool writes_ = false;
  Micros slower_by_ = 0;
  Durability durability_ = Durability::kSync;
  Micros next_sync_ = 0;  // with Durability::kInterval
  std::deque<Job> jobs_;  // of the keeper
  bool works_ = false;
};

}  // namespace capstan::lab
