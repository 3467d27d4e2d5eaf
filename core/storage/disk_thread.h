// core/storage/disk.h on real threads: one disk thread (log write and sync, nothing else) and one
// keeper thread (checkpoints, amendments, staging, install).
//
//   loop: append() ─► queue ─► disk thread: all that waits = one group, write, sync ─┐
//         checkpoint(), stage(), install() ─► queue ─► keeper thread: Base ──────────┤
//   loop: deliver() ◄─ completions, in order ◄─ wake() (uv_async_send) ◄─────────────┘
//
// Group commit without a timer: whatever arrives while one sync runs is the next group. A write or
// sync error prints one sentence and ends the process with code 74; a full disk only turns
// writes_allowed() false and makes what was begun wait until there is room. See
// core/storage/disk_space.h.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/storage/base.h"
#include "core/storage/disk.h"
#include "core/storage/wal.h"
#include "core/util/metrics.h"

namespace capstan::net {

struct DiskThreadOptions {
  Durability durability = Durability::kSync;
  Micros sync_interval = 100 * kMillisecond;  // of kInterval
  Micros seal_after = 10 * kMillisecond;      // a quiet log proves its last group durable
  std::size_t spares = 2;
  // Nobody waits for the log: it gathers records for a millisecond before it writes them.
  bool gathers = false;
  // Writes are allowed while more than max(free_bytes_min, free_share_min of the disk) is free.
  std::uint64_t free_bytes_min = kFreeBytesMin;
  double free_share_min = 0.05;
  Micros space_check_interval = 500 * kMillisecond;
  // What a job of the base fails with, first; it may end the process its own way. Any thread.
  std::function<void(const Error&)> base_failed = {};
  Micros rest_after = 5 * kSecond;  // without a job, the keeper gives back memory
};

class DiskThread : public Disk {
 public:
  // `directory` (of the log) and `base` must outlive this. `wake` is called from other threads when
  // deliver() has something to do; it must be thread-safe and cheap, and may be called too often.
  DiskThread(Directory& directory, std::unique_ptr<Wal> wal, Base& base, DiskThreadOptions options,
             std::function<void()> wake);
  // close(), unless somebody has. Completions that were not delivered are dropped.
  ~DiskThread() override;

  // Finishes what was queued, seals the log and joins the threads: it waits for the disk, so it may
  // be called on any thread. Nothing is asked of this any more. A disk that is full does not hold
  // it up.
  void close();

  // On the loop thread: calls what is complete, in order. Call it between begin_turn and end_turn.
  void deliver();
  // True if deliver() would call something.
  bool ready() const;

  void append(std::vector<Record> records,
              std::move_only_function<void(std::uint64_t position)> done) override;
  void checkpoint(Table::Frozen frozen, std::move_only_function<void()> done) override;
  void amend(Amendment amendment, std::move_only_function<void()> done) override;
  void defragment(std::move_only_function<void()> done) override;
  void release(std::uint64_t position) override;
  void retain_log(std::uint64_t position) override;
  void read_log(std::uint64_t position, std::size_t bytes_max,
                std::move_only_function<void(std::vector<RecoveredRecord>)> done) override;
  void stage(std::vector<Change> changes, std::move_only_function<void()> done) override;
  void install(std::move_only_function<void()> done) override;
  void drop_staged() override;

  Durability durability() const override;
  bool writes_allowed() const override;
  std::uint64_t usable_bytes() const override;
  bool replication_allowed() const override;
  bool deletes_allowed() const override;
  std::uint64_t wal_bytes() const override;

  // How long the WAL thread or the checkpoint thread has been in its current I/O operation. 0 if
  // both are idle or waiting for space. LMDB reports no progress, so the first minute of a
  // checkpoint does not count.
  Micros stalled_for() const;
  // Why writes are refused, for operators. Empty if writes_allowed().
  std::string space_problem() const;

  // In place of the options' from the next look at the disk on.
  void set_free_min(std::uint64_t bytes, double share);

  // For the lab: each write to the log takes so much longer, for a while.
  void slow_down(Micros by, Micros lasts);

  struct Figures {
    Histogram sync_micros;  // one value a sync of the log
    Histogram checkpoint_micros;
    Histogram commit_micros;  // of the transaction that ends each checkpoint
    std::uint64_t groups = 0, records = 0, bytes = 0;
  };
  // A copy; for /metrics.
  Figures figures() const;

 private:
  struct Shared;
  std::unique_ptr<Shared> shared_;
};

}  // namespace capstan::net
