#include "ap/engine/job_queue.h"

#include <cstddef>
#include <cstdint>
#include <utility>

namespace capstan::ap {

bool JobQueue::resume() {
  CAPSTAN_ASSERT(running_);
  if (ran_in_turn_) return false;
  running_ = task_.suspended() && !task_.resume();
  return !running_;
}

void JobQueue::complete() {
  if (completion_) std::exchange(completion_, nullptr)();
}

void JobQueue::postpone(Function function, std::size_t bytes) {
  waiting_.push_back({std::move(function), bytes});
  waiting_bytes_ += bytes;
  request_turn();
}

void JobQueue::when_idle(Function function) { idle() ? function() : postpone(std::move(function)); }

void JobQueue::run_waiting() {
  work_before_turn_ = table_.work();
  for (std::size_t left = waiting_.size(); left > 0 && !is_turn_over(); --left) {
    Waiting next = std::move(waiting_.front());
    waiting_.pop_front();
    waiting_bytes_ -= next.bytes;
    next.function();
  }
}

bool JobQueue::is_turn_over() const {
  constexpr std::uint64_t kTableWorkPerTurn = 1 << 20;  // about 4,000 reads of small rows
  return running_ || table_.work() - work_before_turn_ > kTableWorkPerTurn;
}

void JobQueue::end_turn() {
  ran_in_turn_ = turn_requested_ = false;
  if (!idle()) request_turn();
}

// end_turn() follows each Hold.
void JobQueue::request_turn() {
  if (holds_ > 0 || std::exchange(turn_requested_, true)) return;
  if (config_.wants_turn) config_.wants_turn(0);
}

}  // namespace capstan::ap
