#include "cp/engine/log_catch_up.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "cp/engine/records.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

constexpr std::size_t kLogReadBytesMin = std::size_t{64} << 10;
constexpr std::size_t kLogReadBytesMax = std::size_t{2} << 20;
constexpr std::size_t kEntryOverheadBytes = 24;  // in a message

}  // namespace

void LogCatchUp::begin(MemberId to) {
  const auto progress = ctx_.raft.progress().find(to);
  if (progress == ctx_.raft.progress().end()) return;  // it was removed in this turn
  // Raft asks again when a member announces that it has lost its disk.
  if (snapshots_.is_sending(to)) return;
  if (!begin_after(to, {progress->second.next.value - 1})) send_snapshot(to);
}

// Returns false if the disk does not reach back that far.
bool LogCatchUp::begin_after(MemberId to, Index has) {
  const std::optional<Term> term = past_.term_at(has);
  const std::optional<std::uint64_t> position = past_.position_behind(has);
  if (!term || !position || ctx_.raft.is_witness(to)) return false;
  followers_.insert_or_assign(to, Follower{.start = has,
                                           .last_read = {*term, has},
                                           .position = *position,
                                           .messages = {ctx_, to},
                                           .read_at = ctx_.now.monotonic});
  return true;
}

void LogCatchUp::advance() {
  const Index end = ctx_.raft.log().last_index();
  if (std::exchange(log_end_, end) != end) log_grew_at_ = ctx_.now.monotonic;
  for (auto at = followers_.begin(); at != followers_.end();) {
    const MemberId to = at->first;
    Follower& follower = at++->second;
    const auto progress = ctx_.raft.progress().find(to);
    if (progress == ctx_.raft.progress().end() ||
        progress->second.state != Progress::State::kSnapshot) {
      followers_.erase(to);  // Raft has taken over, or this member no longer replicates to it
    } else if (follower.messages.has_failed()) {
      ctx_.raft.snapshot_failed(to);
      followers_.erase(to);
    } else {
      follower.messages.acknowledge(progress->second.match.value);
      follower.messages.send();
      read_ahead(to, follower);
    }
  }
}

bool LogCatchUp::on_accepted(MemberId from) {
  const auto at = followers_.find(from);
  const auto progress = ctx_.raft.progress().find(from);
  if (at == followers_.end() || progress == ctx_.raft.progress().end()) return false;
  if (!at->second.messages.acknowledge(progress->second.match.value)) return false;
  adjust_rate(at->second, progress->second.match);
  return true;
}

bool LogCatchUp::is_paced(MemberId to, const Follower& follower) const {
  constexpr Micros kLocalRoundTrip = 20 * kMillisecond, kIdleAfter = 100 * kMillisecond;
  if (ctx_.since(log_grew_at_) >= kIdleAfter && !Mutants::on(Mutant::kIdleClusterPaced))
    return false;
  if (members_.quorum_needs(to) && !Mutants::on(Mutant::kNeededMemberPaced)) return false;
  return follower.messages.stream().least_round_trip < kLocalRoundTrip;
}

void LogCatchUp::adjust_rate(Follower& follower, Index match) const {
  constexpr std::size_t kBytesPerSecondMax = std::size_t{1} << 30;
  constexpr std::uint64_t kTargetSeconds = 30;
  if (ctx_.since(follower.measured_at) < kSecond) return;
  const std::uint64_t lag = past_.bytes_behind(match);
  if (lag > follower.lag_bytes - follower.lag_bytes / kTargetSeconds) {
    follower.bytes_per_second = std::min(2 * follower.bytes_per_second, kBytesPerSecondMax);
  }
  follower.lag_bytes = lag;
  follower.measured_at = ctx_.now.monotonic;
}

// The queue holds one read more than the transfer wants, so that the link does not wait for the
// disk.
void LogCatchUp::read_ahead(MemberId to, Follower& follower) {
  if (follower.read != 0 || follower.last_read.index >= ctx_.raft.log().base().index ||
      follower.messages.queued_bytes() >= follower.messages.bytes_wanted() + kLogReadBytesMax) {
    return;
  }
  const bool paced = is_paced(to, follower);
  if ((paced || follower.searching) && ctx_.now.monotonic < follower.rests_until) return;
  std::size_t bytes = kLogReadBytesMax;
  if (paced && !follower.searching) {
    // A paced read is as large as the rate allows since the last one.
    const auto elapsed = static_cast<std::size_t>(ctx_.since(follower.read_at));
    bytes = std::clamp(follower.bytes_per_second / kSecond * elapsed, kLogReadBytesMin, bytes);
  }
  // The retention does not keep the groups without entries that precede the next entry.
  if (!Mutants::on(Mutant::kReleasedGroupsRead)) {
    follower.position =
        std::max(follower.position, past_.position_behind(follower.last_read.index).value_or(0));
  }
  follower.read_at = ctx_.now.monotonic;
  follower.read = ++last_read_;
  auto done = [this, to, read = last_read_](const std::vector<RecoveredRecord>& records) {
    const auto at = followers_.find(to);
    if (at != followers_.end() && at->second.read == read) on_read(to, at->second, records);
  };
  ctx_.disk.read_log(follower.position, bytes, ctx_.guard(done));
}

void LogCatchUp::on_read(MemberId to, Follower& follower,
                         const std::vector<RecoveredRecord>& records) {
  follower.read = 0;
  if (!ctx_.raft.is_leader()) return;
  if (records.empty()) {
    retention_.on_log_missing(to, follower.last_read.index);
    return send_snapshot(to);
  }
  if (follower.last_read.index == follower.start) retention_.hold(to, follower.start);
  std::vector<Entry> entries;
  Index wanted = next(follower.last_read.index);
  std::size_t bytes = 0;
  for (const RecoveredRecord& record : records) {
    follower.position = record.position;
    std::optional<Entry> entry = entry_of(record);
    if (!entry || entry->index != wanted) continue;
    const std::optional<Term> term = past_.term_at(wanted);
    if (!term) break;  // not applied yet, so it may still be replaced
    // The WAL also holds entries that were replaced.
    if (term != entry->term && !Mutants::on(Mutant::kDeadEntriesSent)) continue;
    bytes += entry->bytes();
    entries.push_back(*std::move(entry));
    wanted = next(wanted);
  }
  if (past_.term_at(wanted)) ++follower.position;  // the last group has nothing more to give
  follower.searching = entries.empty();            // the first missing entry may be much further on
  follower.rests_until =
      follower.searching
          ? ctx_.now.monotonic + kTick
          : follower.read_at + static_cast<Micros>(bytes / (follower.bytes_per_second / kSecond));
  enqueue(follower, std::move(entries));
}

void LogCatchUp::enqueue(Follower& follower, std::vector<Entry> entries) const {
  for (auto at = entries.begin(); at != entries.end();) {
    Append append{.prev = follower.last_read, .commit = {}, .entries = {}};
    std::size_t bytes = 0;
    do {
      bytes += at->bytes() + kEntryOverheadBytes;
      append.entries.push_back(std::move(*at++));
    } while (at != entries.end() && bytes + at->bytes() <= follower.messages.message_bytes());
    follower.last_read = append.entries.back().id();
    append.commit = follower.last_read.index;
    append.backlog_bytes = past_.bytes_behind(follower.last_read.index);
    follower.messages.push(std::move(append), bytes, follower.last_read.index.value);
  }
}

// Any other rejection follows a lost message, which the transfer sends again.
void LogCatchUp::on_rejected(MemberId from, const AppendReply& reply) {
  const auto at = followers_.find(from);
  if (at == followers_.end() || reply.index != at->second.start) return;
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
