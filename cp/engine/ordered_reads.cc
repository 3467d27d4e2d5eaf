#include "cp/engine/ordered_reads.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {

void OrderedReads::add(Request&& request, Answer&& answer, bool serializable) {
  CAPSTAN_ASSERT(reads_.empty() || reads_.back().last_write <= proposals_.last_sequence());
  // The earlier writes and the barrier have deadlines, so the read needs none.
  reads_.push_back({{std::move(request.body), std::move(request.caller), std::move(answer),
                     std::move(request.more_ready), serializable, ctx_.now.monotonic},
                    ++arrived_,
                    proposals_.last_sequence()});
}

bool OrderedReads::awaits_write(const Entry& entry) const {
  return proposals_.has_pending_until(entry.last_write) && !Mutants::on(Mutant::kReadPassesWrite);
}

// The last reads have no later write yet. That of the first read can have failed.
Answer OrderedReads::begin_barrier() {
  if (reads_.empty() || reads_.back().number <= requested_) return nullptr;
  const bool is_needed = reads_.back().last_write == proposals_.last_sequence() ||
                         (reads_.front().number > requested_ && !awaits_write(reads_.front()));
  if (!is_needed) return nullptr;
  requested_ = arrived_;
  return [this, covered = arrived_](Reply&& reply) { end_barrier(covered, reply); };
}

void OrderedReads::end_barrier(std::uint64_t covered, const Reply& reply) {
  if (reply.outcome == Outcome::kOk || Mutants::on(Mutant::kFailedBarrierConfirms)) {
    confirmed_ = std::max(confirmed_, covered);
    return;
  }
  std::vector<Answer> refused;  // an answer may add the next read
  for (Entry& entry : std::exchange(reads_, {})) {
    if (entry.number > confirmed_ && entry.number <= covered && !entry.read.serializable) {
      refused.push_back(std::move(entry.read.answer));
    } else {
      reads_.push_back(std::move(entry));
    }
  }
  for (Answer& answer : refused)
    answer(ctx_.refusal({reply.reason, reply.detail, reply.lacks_leader}));
}

Read OrderedReads::take_first() {
  Read read = std::move(reads_.front().read);
  reads_.pop_front();
  return read;
}

std::optional<Read> OrderedReads::take_before(const WriteId& write) {
  if (write.actor != ctx_.actor || Mutants::on(Mutant::kWritePassesRead)) return std::nullopt;
  while (!reads_.empty() && reads_.front().last_write < write.sequence.value) {
    if (!awaits_write(reads_.front())) return take_first();
    take_first().answer(ctx_.refusal(
        safe_to_retry(Reason::kOverloaded, "an earlier write has not reached the leader.")));
  }
  return std::nullopt;
}

std::optional<Read> OrderedReads::take_confirmed() {
  if (reads_.empty() || awaits_write(reads_.front())) return std::nullopt;
  const Entry& first = reads_.front();
  const bool may_run =
      first.read.serializable ||
      (first.number <= confirmed_ && !leases_.read_must_wait(first.read.body, first.read.since));
  return may_run ? std::optional(take_first()) : std::nullopt;
}

void OrderedReads::fail_all(const Refusal& why) {
  for (Entry& entry : std::exchange(reads_, {})) entry.read.answer(ctx_.refusal(why));
}

}  // namespace capstan::cp
