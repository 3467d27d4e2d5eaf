#include "cp/engine/log_catch_up.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/util/check.h"
#include "cp/engine/records.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {

void LogCatchUp::begin(MemberId to) {
  const auto progress = ctx_.raft.progress().find(to);
  if (progress == ctx_.raft.progress().end()) return;  // it was removed in this turn
  if (!begin_after(to, {progress->second.next.value - 1})) snapshots_.request(to);
}

// Returns false if the disk does not reach back that far.
bool LogCatchUp::begin_after(MemberId to, Index has) {
  const std::optional<Term> term = past_.term_at(has);
  const std::optional<std::uint64_t> position = past_.position_behind(has);
  if (!term || !position || ctx_.raft.is_witness(to)) return false;
  followers_.insert_or_assign(to, Follower{{*term, has}, *position, has, ctx_.now.monotonic});
  return true;
}

void LogCatchUp::advance() {
  if (!ctx_.raft.is_leader()) followers_.clear();
  for (auto at = followers_.begin(); at != followers_.end();) {
    const MemberId to = at->first;
    Follower& follower = at++->second;
    const auto progress = ctx_.raft.progress().find(to);
    if (progress == ctx_.raft.progress().end() ||
        progress->second.state != Progress::State::kSnapshot) {
      followers_.erase(to);  // Raft has taken over, or the member was removed
    } else if (!advance(to, follower, progress->second.match)) {
      ctx_.raft.snapshot_failed(to);
      followers_.erase(to);
    }
  }
}

// Returns false if the follower has made no progress for too long.
bool LogCatchUp::advance(MemberId to, Follower& follower, Index match) {
  constexpr Micros kResend = 500 * kMillisecond, kGiveUp = 2 * kSecond;
  if (match > follower.match) {
    follower.match = match;
    follower.progress_at = ctx_.now.monotonic;
  }
  if (!follower.batch.empty() && match >= follower.batch.back().index) {
    follower.has = follower.batch.back().id();
    adjust_rate(follower, match);
    follower.batch.clear();
  }
  if (follower.batch.empty()) {
    if (follower.read == 0 && ctx_.now.monotonic >= follower.rests_until) read_batch(to, follower);
    return true;
  }
  if (ctx_.since(follower.progress_at) >= kGiveUp) return false;
  if (ctx_.since(std::max(follower.sent_at, follower.progress_at)) >= kResend) {
    send_batch(to, follower);
  }
  return true;
}

// The next batch is as large as the rate allows in the time that the last one took.
void LogCatchUp::adjust_rate(Follower& follower, Index match) const {
  constexpr std::size_t kBytesPerSecondMax = std::size_t{1} << 30;
  constexpr std::uint64_t kTargetSeconds = 30;
  std::size_t bytes = 0;
  for (const Entry& entry : follower.batch) bytes += entry.bytes();
  if (ctx_.since(follower.measured_at) >= kSecond) {
    const std::uint64_t lag = past_.bytes_behind(match);
    if (lag > follower.lag_bytes - follower.lag_bytes / kTargetSeconds) {
      follower.bytes_per_second = std::min(2 * follower.bytes_per_second, kBytesPerSecondMax);
    }
    follower.lag_bytes = lag;
    follower.measured_at = ctx_.now.monotonic;
  }
  const std::size_t rate = follower.bytes_per_second / kSecond;  // per microsecond
  const auto took = static_cast<std::size_t>(ctx_.since(follower.begun_at));
  follower.batch_bytes = std::clamp(rate * took, kBatchBytesMin, kInflightBytesMax);
  follower.rests_until = follower.begun_at + static_cast<Micros>(bytes / rate);
}

void LogCatchUp::read_batch(MemberId to, Follower& follower) {
  if (follower.begun_at <= follower.sent_at) follower.begun_at = ctx_.now.monotonic;
  follower.read = ++last_read_;
  auto done = [this, to, read = last_read_](const std::vector<RecoveredRecord>& records) {
    const auto at = followers_.find(to);
    if (at != followers_.end() && at->second.read == read) on_read(to, at->second, records);
  };
  ctx_.disk.read_log(follower.position, follower.batch_bytes, ctx_.guard(done));
}

void LogCatchUp::on_read(MemberId to, Follower& follower,
                         const std::vector<RecoveredRecord>& records) {
  CAPSTAN_ASSERT(follower.batch.empty());
  follower.read = 0;
  if (records.empty()) return send_snapshot(to);
  Index wanted = next(follower.has.index);
  for (const RecoveredRecord& record : records) {
    follower.position = record.position;
    std::optional<Entry> entry = entry_of(record);
    if (!entry || entry->index != wanted) continue;
    const std::optional<Term> term = past_.term_at(wanted);
    if (!term) break;  // not applied yet, so it may still be replaced
    // The WAL also holds entries that were replaced.
    if (term != entry->term && !Mutants::on(Mutant::kDeadEntriesSent)) continue;
    follower.batch.push_back(*std::move(entry));
    wanted = next(wanted);
  }
  if (past_.term_at(wanted)) ++follower.position;  // the last group has nothing more to give
  if (follower.batch.empty()) {
    follower.batch_bytes = kInflightBytesMax;  // the first missing entry may be much further on
    follower.rests_until = ctx_.now.monotonic + kTick;
    return;
  }
  follower.progress_at = ctx_.now.monotonic;
  send_batch(to, follower);
}

void LogCatchUp::send_batch(MemberId to, Follower& follower) const {
  follower.sent_at = ctx_.now.monotonic;
  Append append{.prev = follower.has, .commit = {}, .entries = {}};
  std::size_t bytes = 0;
  const auto send = [&] {
    const EntryId last = append.entries.back().id();
    append.commit = std::min(ctx_.raft.commit(), last.index);
    ctx_.send(to, std::exchange(append, {.prev = last, .commit = {}, .entries = {}}));
    bytes = 0;
  };
  for (const Entry& entry : follower.batch) {
    if (bytes > 0 && bytes + entry.bytes() > kEntryBytesMax) send();
    bytes += entry.bytes();
    append.entries.push_back(entry);
  }
  send();
}

void LogCatchUp::on_rejected(MemberId from, const AppendReply& reply) {
  const auto at = followers_.find(from);
  if (at == followers_.end() || reply.index != at->second.has.index) return;
  const auto shared = past_.last_not_after(reply.hint.term, reply.hint.index);
  if (!shared || shared->index >= reply.index || !begin_after(from, shared->index)) {
    send_snapshot(from);
  }
}

void LogCatchUp::send_snapshot(MemberId to) {
  followers_.erase(to);
  snapshots_.request(to);
}

}  // namespace capstan::cp
