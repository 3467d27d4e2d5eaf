#include "cp/engine/compactor.h"

#include <cstdint>
#include <expected>
#include <memory>
#include <string>
#include <variant>
#include <vector>

#include "core/util/check.h"
#include "core/util/trace.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

// A watch that is behind the compaction may delay the sweep this long. A watch that keeps up is
// behind for only a turn or two, and must not be canceled for that.
constexpr Micros kSweepPatience = kSecond;
// After a slice, the sweep pauses for this multiple of the slice's duration. It does not pause if
// the next compaction is already waiting, or the history would grow without bound.
constexpr Micros kSweepRest = 3;

}  // namespace

std::optional<CompactRequest> Compactor::auto_compaction() {
  const Revision to =
      auto_.due(ctx_.now.monotonic, ctx_.machine.revision(), ctx_.machine.facts().compacted,
                ctx_.raft.established() && !ctx_.stopping);
  if (!to) return std::nullopt;
  trace(Level::kInfo, "auto_compaction",
        ctx_.config.name + " requested compaction up to revision " + std::to_string(to.value));
  return CompactRequest{.revision = static_cast<std::int64_t>(to.value)};
}

const Mvcc::Sweep* Compactor::running_sweep() const {
  if (progress().under_way()) return &progress();
  return redis_progress().under_way() ? &redis_progress() : nullptr;
}

Revision Compactor::goal_of(const Mvcc::Sweep& sweep) const {
  return sweep.is_of_redis ? ctx_.machine.mvcc().redis_history().released()
                           : ctx_.machine.facts().compacted;
}

// A compaction goes first. It also erases the history of Redis writes up to its revision.
void Compactor::begin_sweep() {
  const Mvcc::Sweep& sweep = goal_of(progress()) > progress().swept ? progress() : redis_progress();
  const Revision compacted = goal_of(sweep);
  if (compacted <= sweep.swept) return;
  if (wanted_since_ < 0) wanted_since_ = ctx_.now.monotonic;
  const Revision checkpointed =
      sweep.is_of_redis ? log_.checkpointed_release() : log_.checkpointed_compaction();
  const Revision target = Mutants::on(Mutant::kSweepAheadOfBase) ? compacted : checkpointed;
  if (target <= sweep.swept) {
    if (!ctx_.table.freezing()) log_.request_checkpoint();
    return;
  }
  if (ctx_.since(wanted_since_) < kSweepPatience && watches_.any_behind(target)) return;
  if (ranges_.blocks_sweep(target)) return;
  CAPSTAN_ASSERT(target <= compacted);
  wanted_since_ = -1;
  ctx_.machine.begin_sweep(target, sweep.is_of_redis);
}

void Compactor::sweep() {
  answer_waiters();
  if (ctx_.installing || slice_running_ || ctx_.now.monotonic < rests_until_) return;
  if (running_sweep() == nullptr) begin_sweep();
  const Mvcc::Sweep* running = running_sweep();
  if (running == nullptr) return;
  slice_running_ = true;
  const auto after = std::make_shared<Mvcc::Sweep>();
  const std::size_t rows = ctx_.config.sweep_changes;
  const Mvcc::SweepBudget budget{.changes = SweepBatch::kChanges / kSweepChanges * rows,
                                 .rows = rows};
  ctx_.disk.amend(
      [from = *running, budget, after](const BaseView& base) -> Result<std::vector<Change>> {
        Result<Mvcc::SweepSlice> slice = Mvcc::sweep_slice(base, from, budget);
        if (!slice) return std::unexpected(slice.error());
        *after = slice->after;
        return std::move(slice->changes);
      },
      ctx_.guard([this, after, begun = ctx_.now.monotonic] {
        slice_running_ = false;
        const bool behind = goal_of(progress()) > progress().target ||
                            goal_of(redis_progress()) > redis_progress().target;
        rests_until_ = ctx_.now.monotonic + (behind ? 0 : kSweepRest * ctx_.since(begun));
        ctx_.machine.swept(*after);
        answer_waiters();
      }));
}

void Compactor::answer_waiters(bool all) {
  for (auto at = waiters_.begin(); at != waiters_.end();) {
    const auto current = at++;
    const Revision revision = current->first;
    const bool swept = revision <= progress().swept;
    const bool late = current->second.deadline != 0 && ctx_.since(current->second.deadline) >= 0;
    if (!swept && !late && !all) continue;
    Waiter waiter = std::move(waiters_.extract(current).mapped());
    if (!swept) {
      waiter.reply.outcome = Outcome::kUnknown;
      waiter.reply.reason = late ? Reason::kTimeout : Reason::kShuttingDown;
      waiter.reply.body = std::monostate{};
      waiter.reply.detail =
          "unknown: compacted up to revision " + std::to_string(revision.value) + ", but " +
          ctx_.config.name + " did not finish removing the old revisions within " +
          seconds_text(ctx_.since(waiter.since)) + "; removal continues in the background.";
    }
    waiter.answer(std::move(waiter.reply));
  }
}

}  // namespace capstan::cp
