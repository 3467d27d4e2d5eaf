#include "cp/engine/space_monitor.h"

#include <algorithm>
#include <variant>

#include "core/util/trace.h"
#include "cp/raft/mutants.h"
#include "cp/raft/quorum.h"

namespace capstan::cp {
namespace {

bool entry_adds_data(const Entry& entry) {
  if (entry.kind != EntryKind::kCommands || !entry.data) return false;
  for (Reader in(*entry.data); in.ok() && !in.done();) {
    const std::optional<Command> command = decode_command(in.bytes());
    if (!command) continue;
    const auto* step = std::get_if<KeyspaceStep>(&command->body);
    if (step != nullptr ? !step->rows.empty() : takes_space(*command)) return true;
  }
  return false;
}

}  // namespace

std::optional<bool> SpaceMonitor::check_quota(std::uint64_t freeable_bytes) {
  constexpr std::uint64_t kHysteresis = 20;  // the alarm clears at a twentieth below the quota
  if (ctx_.since(quota_checked_at_) < kSecond || ctx_.stopping) return std::nullopt;
  quota_checked_at_ = ctx_.now.monotonic;
  const std::optional<bool> automatic =
      ctx_.machine.alarms().raised_by_itself(ctx_.config.self, AlarmType::kNoSpace);
  const bool raised = automatic.has_value();
  const std::uint64_t stored = ctx_.base.bytes_live() + ctx_.table.bytes();
  const std::uint64_t used = stored - std::min(stored, freeable_bytes);
  const bool over = quota_bytes_ != 0 && used > quota_bytes_;
  const bool room = quota_bytes_ == 0 || used < quota_bytes_ - quota_bytes_ / kHysteresis;
  if (raised ? !*automatic || !room : !over) return std::nullopt;
  if (over && !ctx_.raft.is_leader() && Mutants::on(Mutant::kQuotaAtLeaderOnly)) return {};
  trace(Level::kWarn, raised ? "quota_room" : "quota_exceeded",
        ctx_.config.name + ": the data size is " + std::to_string(used) + " bytes, the quota is " +
            std::to_string(quota_bytes_));
  return !raised;
}

void SpaceMonitor::tick() {
  const bool full = !ctx_.disk.writes_allowed();
  if (set_full(ctx_.config.self, full)) members_.greet_all();
  if (ctx_.disk.replication_allowed() || ctx_.raft.is_leader()) paused_ = false;
  if (!full || ctx_.stopping || ctx_.now.monotonic < next_action_at_) return;
  next_action_at_ = ctx_.now.monotonic + kSecond;
  // Deletes free space only when they reach the backend.
  if (log_.is_dirty() && !ctx_.table.freezing()) log_.request_checkpoint();
  if (!ctx_.raft.is_leader()) return;
  for (const MemberId voter : ctx_.raft.config().voters) {
    if (full_.contains(voter) || !members_.is_caught_up(voter)) continue;
    if (!ctx_.raft.transfer_leadership(voter)) continue;
    return trace(Level::kWarn, "hands_over",
                 "the disk of " + ctx_.config.name +
                     " is nearly full; transferring leadership to " + members_.name_of(voter));
  }
}

void SpaceMonitor::trim(Append& append) {
  if (ctx_.disk.replication_allowed()) return;
  const Raft& raft = ctx_.raft;
  // Raft rejects a message that does not continue the log, which slows the leader down to probing.
  if (!raft.log().holds(append.prev) && append.prev.index >= raft.commit()) return;
  const auto no_room = std::ranges::find_if(append.entries, [&](const Entry& entry) {
    const bool stored = entry.index <= raft.commit() || raft.log().holds(entry.id());
    return !stored && (!ctx_.disk.deletes_allowed() || entry_adds_data(entry));
  });
  paused_ = no_room != append.entries.end();
  append.entries.erase(no_room, append.entries.end());
}

std::optional<Refusal> SpaceMonitor::write_refusal(bool adds_data) const {
  const auto refuse = [](const std::string& cause) {
    return Refusal{Reason::kNoSpace,
                   "refused: " + cause + " Writes resume automatically when space is freed."};
  };
  const auto nearly_full = [&](const std::string& name) {
    return refuse("the disk of " + name +
                  " is nearly full. Not applied. Reads, deletes and compaction still work.");
  };
  if (paused_) return refuse(paused_text() + " Not applied.");
  if (!ctx_.disk.deletes_allowed()) {
    return refuse("the disk of " + ctx_.config.name + " is full. Not applied.");
  }
  if (!adds_data) return std::nullopt;
  if (!ctx_.disk.writes_allowed()) return nearly_full(ctx_.config.name);
  if (full_.empty() || !ctx_.raft.is_leader()) return std::nullopt;
  const auto is_full = [this](MemberId m) { return m != ctx_.config.self && full_.contains(m); };
  const auto has_space = [&](MemberId voter) { return quorum_.reaches(voter) && !is_full(voter); };
  const Config& config = ctx_.raft.config();
  const auto full = std::ranges::find_if(config.voters, is_full);
  if (full == config.voters.end() || has_quorum(config, has_space)) return std::nullopt;
  return nearly_full(members_.name_of(*full));
}

std::string SpaceMonitor::paused_text() const {
  return "the disk of " + ctx_.config.name +
         " is full, so it has paused replication. Use another node.";
}

}  // namespace capstan::cp
