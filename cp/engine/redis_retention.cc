#include "cp/engine/redis_retention.h"

#include <algorithm>

#include "cp/raft/mutants.h"

namespace capstan::cp {

bool RedisRetention::frees() const {
  return ctx_.config.redis_history_retention > 0 && !ctx_.machine.mvcc().pinned_revision();
}

std::uint64_t RedisRetention::freeable_bytes() const {
  const RedisHistory& history = ctx_.machine.mvcc().redis_history();
  const std::uint64_t upto = frees() ? history.total_bytes() : history.released_bytes();
  return upto - std::min(upto, swept_bytes_.value_or(upto));
}

std::optional<CompactRequest> RedisRetention::tick(std::uint64_t quota_bytes) {
  constexpr std::uint64_t kPressingBytes = std::uint64_t{256} << 20;
  constexpr Micros kSamplesPerRetention = 10;
  const Mvcc& mvcc = ctx_.machine.mvcc();
  const RedisHistory& history = mvcc.redis_history();
  const Micros now = ctx_.now.monotonic;
  if (releases_.empty() || releases_.back().revision != history.released()) {
    releases_.push_back({now, history.released(), history.released_bytes()});
  }
  if (!swept_bytes_) swept_bytes_ = history.released_bytes();
  const Revision swept = std::max(mvcc.redis_sweep_state().swept, mvcc.sweep_state().swept);
  for (; !releases_.empty() && releases_.front().revision <= swept; releases_.pop_front()) {
    swept_bytes_ = releases_.front().total_bytes;
  }
  const std::uint64_t unreleased = history.total_bytes() - history.released_bytes();
  const bool is_pressed = !ctx_.disk.writes_allowed() || unreleased > kPressingBytes ||
                          (quota_bytes > 0 && unreleased > quota_bytes / 4);
  const Micros retention =
      std::min(ctx_.config.redis_history_retention, is_pressed ? kSecond : INT64_MAX);
  if (samples_.empty() || now - samples_.back().at >= retention / kSamplesPerRetention) {
    samples_.push_back({now, mvcc.facts().revision, history.total_bytes()});
  }
  while (samples_.size() > 1 && now - samples_[1].at >= retention) samples_.pop_front();
  const Sample& due = samples_.front();
  const std::uint64_t bytes_min = std::min(ctx_.config.redis_history_bytes_min,
                                           quota_bytes > 0 ? quota_bytes / 32 : UINT64_MAX);
  if (!frees() || now - due.at < retention ||
      due.total_bytes <= history.released_bytes() + bytes_min) {
    nothing_due_at_ = now;
    return std::nullopt;
  }
  const bool stands_in = quota_bytes > 0 && now - nothing_due_at_ >= 2 * retention &&
                         !Mutants::on(Mutant::kOnlyLeaderReleases);
  if (!(ctx_.raft.established() || stands_in) || ctx_.stopping ||
      now - released_at_ < std::min(retention, 60 * kSecond)) {
    return std::nullopt;
  }
  released_at_ = now;
  return CompactRequest{.revision = static_cast<std::int64_t>(due.revision.value),
                        .redis_bytes = due.total_bytes};
}

}  // namespace capstan::cp
