#include "cp/engine/stall_monitor.h"

#include <algorithm>

#include "core/util/trace.h"

namespace capstan::cp {
namespace {

constexpr Micros kStallReportedAfter = 2 * kSecond;
// A connection that large packets break keeps reconnecting. Its peer still counts as reachable.
constexpr Micros kHeardLately = kSecond;

}  // namespace

void StallMonitor::tick(bool writes_pending) {
  // Clients may give up early, so a stall is remembered this long after the last pending write.
  constexpr Micros kRemembered = 5 * kSecond;
  const Micros now = ctx_.now.monotonic;
  if (log_.is_idle()) {
    disk_waits_since_ = -1;
  } else if (disk_waits_since_ < 0 || log_.durable_write() != durable_before_) {
    disk_waits_since_ = now;
  }
  durable_before_ = log_.durable_write();
  if (ctx_.raft.is_leader()) {
    writes_wait_since_ = -1;
    return ages_.note(ctx_.raft.log().last_index(), now);
  }
  ages_.clear();
  if (writes_pending) {
    writes_pending_at_ = now;
    if (writes_wait_since_ < 0) writes_wait_since_ = now;
  } else if (ctx_.since(writes_pending_at_) >= kRemembered) {
    writes_wait_since_ = -1;
  }
}

void StallMonitor::log_trouble(const std::optional<std::string>& trouble) {
  if (!trouble) {
    logged_at_ = -1;
  } else if (logged_at_ < 0 || ctx_.since(logged_at_) >= 30 * kSecond) {
    logged_at_ = ctx_.now.monotonic;
    trace(Level::kWarn, "degraded", *trouble);
  }
}

Micros StallMonitor::commit_stall() const {
  return ctx_.raft.is_leader() ? ages_.age_behind(ctx_.raft.commit(), ctx_.now.monotonic) : 0;
}

void StallMonitor::on_catch_up(MemberId member) {
  if (!members_.quorum_needs(member)) return;
  awaited_ = member;
  awaited_at_ = ctx_.now.monotonic;
}

bool StallMonitor::awaits_catch_up() const {
  constexpr Micros kPause = 5 * kSecond;  // covers the install of a snapshot
  return awaited_ && ctx_.since(awaited_at_) < kPause;
}

// An election would restart the transfer that the commits wait for.
bool StallMonitor::is_stuck() const {
  return std::max(awaits_catch_up() ? 0 : commit_stall(), disk_stall()) >=
         kStallReportedAfter + 500 * kMillisecond;
}

std::optional<std::string> StallMonitor::trouble() const {
  if (disk_stall() >= kStallReportedAfter) {
    return "degraded: the disk of " + ctx_.config.name + " has not responded for " +
           seconds_text(disk_stall()) + ".";
  }
  const Micros write_stall = writes_wait_since_ < 0 ? 0 : ctx_.since(writes_wait_since_);
  if (std::max(commit_stall(), write_stall) < kStallReportedAfter) return std::nullopt;
  if (commit_stall() >= kStallReportedAfter && awaits_catch_up()) {
    return "degraded: nothing has been committed for " + seconds_text(commit_stall()) +
           " because the quorum needs " + members_.name_of(awaited_) + ", which is catching up.";
  }
  const std::string heard = quorum_.voters_heard_within(kHeardLately);
  if (heard.empty()) return std::nullopt;
  const std::string although =
      " although " + heard + (heard.contains(" and ") ? " are" : " is") +
      " reachable. The network may be slow or dropping large packets (check the path MTU).";
  if (commit_stall() >= kStallReportedAfter) {
    return "degraded: nothing has been committed for " + seconds_text(commit_stall()) + although;
  }
  return "degraded: no write forwarded by " + ctx_.config.name + " has completed for " +
         seconds_text(write_stall) + although;
}

void StallMonitor::describe(StatusResult& status) const {
  status.commit_stall = commit_stall();
  status.disk_stall = disk_stall();
  if (!ctx_.raft.is_leader() || commit_stall() >= kStallReportedAfter) return;
  for (const auto& [member, progress] : ctx_.raft.progress()) {
    const Micros lag = ages_.age_behind(progress.match, ctx_.now.monotonic);
    if (lag < kStallReportedAfter || progress.state == Progress::State::kSnapshot) continue;
    if (!quorum_.heard_within(member, kHeardLately)) continue;
    status.errors.push_back("degraded: " + members_.name_of(member) +
                            " is reachable, but its replication lag is " + seconds_text(lag) +
                            ". Its disk may be slow, or the network may be dropping large packets "
                            "(check the path MTU).");
  }
}

}  // namespace capstan::cp
