#include "cp/engine/log_writer.h"

#include <algorithm>
#include <cstddef>

#include "core/util/check.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {

void LogWriter::adopt_state() {
  checkpointed_ = recorded_commit_ = ctx_.applied.index;
  checkpointed_compaction_ = ctx_.machine.facts().compacted;
  checkpointed_release_ = ctx_.machine.mvcc().redis_history().released();
  durable_keyspaces_ = ctx_.machine.keyspaces().version();
}

void LogWriter::recover(const Replayed& replayed, bool wal_damaged) {
  adopt_state();
  wal_damaged_ = wal_damaged;
  const bool terms_reach_base = next(replayed.terms_end) >= replayed.state.base.index;
  past_.reset(replayed.state.base, terms_reach_base ? replayed.terms : std::vector<EntryId>());
  for (const Entry& entry : replayed.state.entries) {
    if (entry.index <= checkpointed_) past_.applied(entry.id());
  }
  for (const auto& [index, position] : replayed.positions) {
    past_.written(index, position, 0);
    if (!positions_.empty() && positions_.back().second == position) positions_.pop_back();
    positions_.emplace_back(index, position);
  }
}

void LogWriter::write(Ready& ready) {
  if (ready.write != 0) {
    CAPSTAN_ASSERT(ready.write > last_write_);
    last_write_ = ready.write;
    std::vector<Record> records;
    records.reserve(ready.entries.size() + 2);
    if (ready.hard_state) records.push_back(hard_state_record(*ready.hard_state));
    // After a crash, a conflict with the leader must not pass for an uncommitted suffix. Without
    // syncs, a majority may lose committed entries by design.
    if (ctx_.applied.index > recorded_commit_ && ctx_.disk.durability() == Durability::kSync &&
        !Mutants::on(Mutant::kCommitNotRecorded)) {
      recorded_commit_ = ctx_.applied.index;
      records.push_back(commit_record(ctx_.applied));
    }
    for (const Entry& entry : ready.entries) records.push_back(entry_record(entry));
    std::size_t bytes = 0;
    for (const Record& record : records) bytes += record.body ? record.body->size() : 0;
    const Index last = ready.entries.empty() ? Index{} : ready.entries.back().index;
    auto done = [this, write = ready.write, last, bytes](std::uint64_t position) {
      if (last) {
        positions_.emplace_back(last, position);
        past_.written(last, position, bytes);
      }
      on_durable(write);
    };
    ctx_.disk.append(std::move(records), ctx_.guard(done));
  }
  send(ready.send_now);
  send_after_durable(std::move(ready.send_after_durable));
}

void LogWriter::on_durable(WriteNumber write) {
  CAPSTAN_ASSERT(write <= last_write_);
  durable_write_ = write;
  ctx_.raft.persisted(write);
  for (; !held_.empty() && held_.front().first <= write; held_.pop_front()) {
    send(held_.front().second);
  }
}

void LogWriter::send(std::vector<Outgoing>& messages) {
  for (Outgoing& out : messages) ctx_.sender.send(out.to, std::move(out.message));
}

void LogWriter::send_after_durable(std::vector<Outgoing> messages) {
  if (is_idle() || messages.empty()) return send(messages);
  held_.emplace_back(last_write_, std::move(messages));
}

void LogWriter::record_commit() {
  ctx_.disk.append({commit_record(ctx_.applied)}, [](std::uint64_t) {});
}

void LogWriter::record_keyspaces() {
  auto done = [this, version = ctx_.machine.keyspaces().version()](std::uint64_t) {
    durable_keyspaces_ = version;
  };
  ctx_.disk.append({commit_record(ctx_.applied)}, ctx_.guard(done));
}

void LogWriter::record_conflict(std::move_only_function<void()> done) {
  const Index commit = ctx_.raft.commit();
  const EntryId last{ctx_.raft.log().term_at(commit).value_or(Term{}), commit};
  ctx_.disk.append({conflict_record(last)},
                   ctx_.guard([done = std::move(done)](std::uint64_t) mutable { done(); }));
}

// A due checkpoint limits application to the durable log, so the base cannot get ahead of it. A
// running checkpoint limits application to the speed of the disk.
Index LogWriter::apply_limit() const {
  // A full disk may never finish the checkpoint. The WAL's space bounds the memtable then.
  const bool throttled = ctx_.table.freezing() && ctx_.disk.writes_allowed();
  if (throttled && !schedule_.has_room(ctx_.table.bytes(), ctx_.now.monotonic)) return {};
  if (!checkpoint_due_ || Mutants::on(Mutant::kCheckpointAheadOfLog)) return {UINT64_MAX};
  return ctx_.raft.log().stable();
}

bool LogWriter::is_checkpoint_ready() {
  const bool scheduled = schedule_.due(ctx_.table.bytes(), ctx_.now.monotonic);
  // The build of a rank index fills the memtable without any entry.
  const bool full = checkpointed_ && ctx_.table.bytes() >= ctx_.config.checkpoint_table_bytes;
  if (ctx_.table.freezing() || ctx_.installing || (!is_dirty() && !full)) return false;
  const bool restored = wal_damaged_ && ctx_.raft.standing() == Standing::kNormal;
  // Only a checkpoint distinguishes the disk of a witness from an empty store.
  const bool new_witness = !checkpointed_ && ctx_.is_witness();
  if (!checkpoint_due_ && !scheduled && !restored && !new_witness) return false;
  checkpoint_due_ = true;
  return ctx_.applied.index <= ctx_.raft.log().stable() ||
         Mutants::on(Mutant::kCheckpointAheadOfLog);
}

void LogWriter::checkpoint(std::move_only_function<void()> done) {
  CAPSTAN_ASSERT(checkpoint_due_);
  checkpoint_due_ = changed_locally_ = false;
  if (ctx_.raft.standing() == Standing::kNormal) wal_damaged_ = false;
  schedule_.begun(ctx_.table.bytes(), ctx_.now.monotonic);
  const Index index = ctx_.applied.index;
  const bool newest = Mutants::on(Mutant::kUncommittedConfigSaved);
  const StateMachine::Position position{ctx_.applied,
                                        newest ? ctx_.raft.config() : ctx_.raft.config_at(index)};
  const bool apart = Mutants::on(Mutant::kPositionOutsideCheckpoint);
  if (!apart) ctx_.machine.save(position);
  const Table::Frozen frozen = ctx_.table.freeze();
  if (apart) ctx_.machine.save(position);
  if (Mutants::on(Mutant::kLogDroppedEarly)) release_log(index);
  const Revision compacted = ctx_.machine.facts().compacted;
  const Revision released = ctx_.machine.mvcc().redis_history().released();
  auto finish = [this, index, compacted, released, done = std::move(done)]() mutable {
    ctx_.table.thaw_done();
    schedule_.done(ctx_.now.monotonic);
    checkpointed_ = index;
    checkpointed_compaction_ = compacted;
    checkpointed_release_ = released;
    ctx_.raft.checkpointed(index);
    done();
    release_log(checkpointed_);
  };
  ctx_.disk.checkpoint(frozen, ctx_.guard([this, finish = std::move(finish)]() mutable {
    ctx_.task.when_idle(std::move(finish));
  }));
}

// The hard state and the terms are written again, so that their older records can be released.
void LogWriter::release_log(Index upto) {
  if (ctx_.raft.has_conflict()) return;
  auto release = [this, upto](std::uint64_t position) {
    while (!positions_.empty() && positions_.front().first <= upto) positions_.pop_front();
    ctx_.disk.release(positions_.empty() ? position
                                         : std::min(position, positions_.front().second));
  };
  ctx_.disk.append({hard_state_record(ctx_.raft.hard_state()), current_terms()},
                   ctx_.guard(release));
}

void LogWriter::retain(std::optional<Index> index) {
  past_.keep_positions(index);
  const std::uint64_t position = index ? past_.position_behind(*index).value_or(0) : 0;
  if (std::exchange(retained_, position) != position) ctx_.disk.retain_log(position);
}

void LogWriter::reset(const std::vector<EntryId>& terms) {
  adopt_state();
  past_.reset(ctx_.applied, terms);
  checkpoint_due_ = false;
  schedule_.begun(0, ctx_.now.monotonic);
}

void LogWriter::restart_log(std::move_only_function<void()> done) {
  auto release = [this, done = std::move(done)](std::uint64_t mark) mutable {
    while (!positions_.empty() && positions_.front().second < mark) positions_.pop_front();
    ctx_.disk.release(mark);
    done();
  };
  ctx_.disk.append(
      {restart_record(ctx_.applied), hard_state_record(ctx_.raft.hard_state()), current_terms()},
      ctx_.guard(std::move(release)));
}

}  // namespace capstan::cp
