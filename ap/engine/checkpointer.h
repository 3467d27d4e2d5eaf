// Moves the memtable into the base, releases the WAL behind it, and measures the store's size.
//
// One checkpoint runs at a time. The WAL batches that are pending when the memtable is frozen
// belong to that checkpoint. The WAL is released up to the first batch after them, and only once
// the checkpoint is in the base.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>

#include "ap/engine/job_queue.h"
#include "engine/checkpoint_schedule.h"
#include "engine/engine.h"

namespace capstan::ap {

class Checkpointer {
 public:
  // `now` is the time of the current turn. All references must outlive the checkpointer.
  Checkpointer(const EngineConfig& config, const Now& now, Table& table, Base& base, Disk& disk,
               JobQueue& jobs)
      : config_(config),
        now_(now),
        table_(table),
        base_(base),
        disk_(disk),
        jobs_(jobs),
        schedule_(config) {}
  Checkpointer(const Checkpointer&) = delete;
  ~Checkpointer() { stop(); }

  // Reports the position of the newest durable WAL batch: at recovery, and then for each batch.
  void wal_durable(std::uint64_t position);
  // Call this at the end of each turn, with the number of WAL batches that are still unreported.
  // If it returns true, save all other state into the table and call write().
  bool prepare(std::size_t wal_batches);
  void write();
  // Asks for a checkpoint of the memtable's present contents, even if none is due.
  void request();

  // Streams the base to a joining node, after a checkpoint. Null while another copy is open. The
  // stream may outlive the checkpointer, and fails after stop().
  std::unique_ptr<BackupStream> open_copy();
  void stop() { *running_ = false; }

  // False while the memtable grows faster than the running checkpoint can drain it. Room at the
  // start of a turn lasts for that turn, so that clients and background work share it.
  bool has_room() const { return had_room_ || has_room_now(); }
  void begin_turn() { had_room_ = table_.freezing() && has_room_now(); }
  // Whether the disk is short of space, and the next checkpoint is overdue.
  bool waits_for_space() const;
  void sample_size();
  bool over_quota() const;

 private:
  bool has_room_now() const;

  const EngineConfig& config_;
  const Now& now_;
  Table& table_;
  Base& base_;
  Disk& disk_;
  JobQueue& jobs_;
  CheckpointSchedule schedule_;
  std::uint64_t begun_ = 0, ended_ = 0, wanted_ = 0;  // checkpoints; ended_ <= begun_ <= ended_ + 1
  Micros began_at_ = 0;
  std::size_t frozen_bytes_ = 0;
  std::uint64_t base_bytes_ = 0;  // sampled only if there is a quota
  std::uint64_t last_position_ = 0;
  // Set until the release position is known: the batches to skip before it.
  std::optional<std::size_t> batches_before_release_;
  std::optional<std::uint64_t> release_at_;
  bool had_room_ = false;
  bool written_ = false;  // the checkpoint is in the base, but the WAL is not released yet
  std::shared_ptr<bool> running_ = std::make_shared<bool>(true);  // shared with the open copy
  std::shared_ptr<bool> alive_ = std::make_shared<bool>();        // for disk completions
};

}  // namespace capstan::ap
