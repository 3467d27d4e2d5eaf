#include "lab/program/request_router.h"

#include <algorithm>

namespace capstan::lab {

RequestRouter::RequestRouter(const ProgramOptions& options, const Deployment& deployment,
                             Trial trial)
    : trial_(trial), nodes_(options.plan.nodes), mode_(deployment.mode()), pace_(options.pace) {
  if (has_lag(trial.condition) && !waits_for_peers(deployment.consistency().read))
    replication_time_ = options.lag(deployment, trial.condition) * 6 / 10 + 15 * kMillisecond;
}

bool RequestRouter::moves_connections() const {
  return trial_.condition == Condition::kMove || trial_.condition == Condition::kKill;
}

std::uint32_t RequestRouter::node_of(std::uint64_t connection) const {
  if (trial_.condition != Condition::kKill && trial_.condition != Condition::kOneNode)
    return node_for_connection(connection, trial_, nodes_);
  return has_failed_over_ ? kAffectedNode : kLeaderNode;
}

std::uint32_t RequestRouter::route(std::uint64_t connection,
                                   const std::deque<RedisCommand>& commands,
                                   std::uint32_t previous) const {
  if (trial_.condition != Condition::kMove) return node_of(connection);
  if (std::ranges::none_of(commands, &RedisCommand::uses_data))
    return std::ranges::any_of(commands, &RedisCommand::is_about_last_write) ? previous
                                                                             : kLeaderNode;
  std::optional<Write> latest;
  bool writes = false, names_keys = false;
  for (const RedisCommand& command : commands) {
    if (const auto at = cursors_.find(command.cursor); at != cursors_.end()) return at->second;
    writes = writes || command.writes;
    for (const std::string& key : command.keys) {
      names_keys = true;
      const auto at = writes_.find(key);
      if (at != writes_.end() && (!latest || at->second.at > latest->at)) latest = at->second;
    }
  }
  if (mode_ == Mode::kCp) return writes ? kLeaderNode : kAffectedNode;
  if (!latest && !(writes && names_keys)) latest = last_write_;
  return latest && latest->node == kLeaderNode ? kAffectedNode : kLeaderNode;
}

Micros RequestRouter::earliest_start(const RedisCommand& command) const {
  const bool waits = command.effect == RedisCommand::Effect::kFlushes && last_write_;
  return waits ? last_write_->at + replication_time_ : 0;
}

Micros RequestRouter::answered(std::uint32_t node, const RedisCommand& command,
                               const RedisReply& reply, Micros now) {
  if (reply.kind == RedisReply::Kind::kError) return now + pace_;
  if (command.effect == RedisCommand::Effect::kFlushes) {
    writes_.clear();
    if (std::exchange(last_write_, std::nullopt)) return now + std::max(pace_, replication_time_);
  } else if (command.writes && command.effect != RedisCommand::Effect::kWatches) {
    last_write_ = {now, node};
    for (const std::string& key : command.keys) writes_[key] = *last_write_;
  } else if (command.effect == RedisCommand::Effect::kUsesCursor &&
             reply.kind == RedisReply::Kind::kAggregate && !reply.values.empty() &&
             reply.values[0] != "0") {
    cursors_[reply.values[0]] = node;
  }
  return now + pace_;
}

}  // namespace capstan::lab
