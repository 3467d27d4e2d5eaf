// Writes Raft's output to the WAL, checkpoints the state machine and releases the WAL behind it.
//
// Invariants:
//   - A message that promises durability leaves only after every earlier write is durable.
//   - A checkpoint never contains an entry that the local log could still lose.
//   - The WAL is released only up to a durable checkpoint, and not at all after a conflict.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/past_log.h"
#include "cp/engine/records.h"
#include "engine/checkpoint_schedule.h"

namespace capstan::cp {

class LogWriter {
 public:
  explicit LogWriter(const Context& ctx) : ctx_(ctx), schedule_(ctx.config) {}

  // Starts from the loaded state machine and the WAL behind it. It does not use Raft.
  void recover(const Replayed& replayed, bool wal_damaged);
  // Writes the records of `ready`, and sends its messages in the order that Ready requires.
  void write(Ready& ready);
  void send_after_durable(std::vector<Outgoing> messages);
  void on_applied() { past_.applied(ctx_.applied); }
  // Records the applied index as committed. A restart without a quorum applies the log up to there.
  void record_commit();
  // Does the same for a change of keyspaces. has_durable_keyspaces() is true when it is durable.
  void record_keyspaces();
  bool has_durable_keyspaces() const {
    return durable_keyspaces_ == ctx_.machine.keyspaces().version();
  }

  // Records Raft::has_conflict(). `done` runs when that is durable.
  void record_conflict(std::move_only_function<void()> done);

  // Asks for a checkpoint before its scheduled time.
  void request_checkpoint() { checkpoint_due_ = true; }
  // The table has a change that no entry has made.
  void on_local_change() { changed_locally_ = true; }
  // True if a checkpoint is due and may start. The caller then calls checkpoint().
  bool is_checkpoint_ready();
  // `done` runs when the checkpoint is durable, before the WAL is released.
  void checkpoint(std::move_only_function<void()> done);
  // The highest index that may be applied now.
  Index apply_limit() const;

  // Keeps the entries after `index` readable although they are released. Nullopt ends that.
  void retain(std::optional<Index> index);

  // Takes the loaded state machine as the checkpoint, after a snapshot was installed.
  void reset(const std::vector<EntryId>& terms);
  // Voids and releases the WAL's earlier entries. `done` runs when that is durable.
  void restart_log(std::move_only_function<void()> done);

  Index checkpointed() const { return checkpointed_; }
  bool is_dirty() const { return ctx_.applied.index != checkpointed_ || changed_locally_; }
  Revision checkpointed_compaction() const { return checkpointed_compaction_; }
  Revision checkpointed_release() const { return checkpointed_release_; }  // of Redis history
  WriteNumber durable_write() const { return durable_write_; }
  bool is_idle() const { return durable_write_ == last_write_; }
  const PastLog& past() const { return past_; }

 private:
  void send(std::vector<Outgoing>& messages);
  void on_durable(WriteNumber write);
  void adopt_state();
  void release_log(Index upto);
  Record current_terms() const {
    return terms_record(ctx_.applied, past_.terms_up_to(ctx_.applied.index));
  }

  const Context& ctx_;
  WriteNumber last_write_ = 0;
  WriteNumber durable_write_ = 0;
  std::deque<std::pair<WriteNumber, std::vector<Outgoing>>> held_;  // until that write is durable
  std::deque<std::pair<Index, std::uint64_t>> positions_;  // last index of a group, its position
  PastLog past_;
  Index recorded_commit_;
  std::uint64_t retained_ = 0;           // see Disk::retain_log()
  std::uint64_t durable_keyspaces_ = 0;  // Keyspaces::version()

  CheckpointSchedule schedule_;
  Index checkpointed_;
  Revision checkpointed_compaction_, checkpointed_release_;
  bool changed_locally_ = false;
  bool checkpoint_due_ = false;  // it waits until the local log has caught up
  bool wal_damaged_ = false;     // the damage stays in the WAL until a checkpoint has passed it
};

}  // namespace capstan::cp
