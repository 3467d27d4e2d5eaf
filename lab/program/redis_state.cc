#include "lab/program/redis_state.h"

#include <algorithm>
#include <iterator>

#include "core/util/check.h"

namespace capstan::lab {

void RedisConnectionState::answered(const RedisCommand& command, const RedisReply& reply) {
  using enum RedisCommand::Effect;
  const bool is_status = reply.kind == RedisReply::Kind::kStatus;
  const RedisCommand::Effect effect = command.effect;
  if (effect == kSetsConnection || (effect == kMaySetConnection && is_status)) {
    if (!in_transaction_ || is_status) (in_transaction_ ? queued_ : log_).push_back(command.bytes);
  } else if (effect == kBeginsTransaction && is_status) {
    in_transaction_ = true;
  } else if ((effect == kWatches || effect == kUnwatches) && is_status && !in_transaction_) {
    is_watching_ = effect == kWatches;
  } else if (effect == kResets || (effect == kEndsTransaction && in_transaction_)) {
    if (effect == kResets) log_.push_back(command.bytes);
    if (reply.kind == RedisReply::Kind::kAggregate)
      std::ranges::move(queued_, std::back_inserter(log_));
    queued_.clear();
    in_transaction_ = is_watching_ = false;
  }
  CAPSTAN_ASSERT(in_transaction_ || queued_.empty());
}

void RedisNodeState::answered(std::uint32_t node, const RedisCommand& command,
                              const RedisReply& reply) {
  const bool may_set = command.effect == RedisCommand::Effect::kMaySetNode;
  const bool loads =
      !command.script_load.empty() || (may_set && reply.kind == RedisReply::Kind::kString);
  const std::string& bytes = command.script_load.empty() ? command.bytes : command.script_load;
  if (loads) {
    if (!scripts_.insert(bytes).second) return;
  } else if (may_set && reply.kind == RedisReply::Kind::kStatus) {
    scripts_.clear();  // it may have removed them
  } else {
    return;
  }
  const bool is_current = missing_at(node).empty();
  log_.push_back(bytes);
  if (is_current) confirm(node, log_.size());
}

std::span<const std::string> RedisNodeState::missing_at(std::uint32_t node) const {
  const auto at = confirmed_.find(node);
  return std::span(log_).subspan(at == confirmed_.end() ? 0 : at->second);
}

void RedisNodeState::confirm(std::uint32_t node, std::size_t count) {
  CAPSTAN_ASSERT(count <= log_.size());
  confirmed_[node] = std::max(confirmed_[node], count);
}

}  // namespace capstan::lab
