#include "cp/engine/log_retention.h"

#include <algorithm>
#include <optional>

#include "core/util/trace.h"
#include "cp/engine/ordered_transfer.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {

void LogRetention::hold(MemberId member, Index index) {
  if (Mutants::on(Mutant::kLogNotRetained)) return;
  const std::uint64_t limit = std::max(ctx_.config.log_retention_bytes, ctx_.base.bytes_live());
  holds_.insert_or_assign(member, Hold{index, limit, ctx_.now.monotonic});
}

void LogRetention::on_log_missing(MemberId member, Index index) {
  const auto at = holds_.find(member);
  if (at == holds_.end() || index < at->second.index) return;
  holds_.erase(at);
  report(member, "its free disk space is too low or its WAL is unreadable");
}

bool LogRetention::needs_disk(MemberId member) const {
  const auto at = ctx_.raft.progress().find(member);
  return at != ctx_.raft.progress().end() && (at->second.state != Progress::State::kReplicate ||
                                              at->second.match < log_.checkpointed());
}

void LogRetention::advance() {
  std::erase_if(errors_, [this](const auto& each) { return !needs_disk(each.first); });
  std::optional<Index> lowest;
  for (auto at = holds_.begin(); at != holds_.end();) {
    auto& [member, hold] = *at;
    bool keep = needs_disk(member) && (quorum_.heard_within(member, OrderedTransfer::kGiveUp) ||
                                       ctx_.since(hold.since) < OrderedTransfer::kGiveUp);
    if (keep) hold.index = std::max(hold.index, ctx_.raft.progress().at(member).match);
    if (keep && log_.past().bytes_behind(hold.index) > hold.limit_bytes) {
      report(member, "the log exceeds the limit of " + std::to_string(hold.limit_bytes) + " bytes");
      keep = false;
    }
    if (keep) lowest = std::min(hold.index, lowest.value_or(hold.index));
    at = keep ? std::next(at) : holds_.erase(at);
  }
  log_.retain(lowest);
}

void LogRetention::report(MemberId member, const std::string& cause) {
  const std::string& name = members_.name_of(member);
  errors_[member] = ctx_.config.name + " cannot keep the Raft log that " + name +
                    " needs to catch up, because " + cause + ". " + name +
                    " will need another snapshot, and may not finish until the write rate falls.";
  trace(Level::kWarn, "log_retention_exceeded", errors_[member]);
}

void LogRetention::describe(StatusResult& status) const {
  for (const auto& [member, text] : errors_) status.errors.push_back(text);
}

}  // namespace capstan::cp
