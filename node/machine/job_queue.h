// Runs jobs that own all their data, one slice at a time (core/util/sliced_task.h).
//
// Invariants: jobs run oldest first. A completion runs outside any job, exactly once, unless the
// queue is destroyed before.
#pragma once

#include <deque>
#include <functional>
#include <utility>

#include "core/util/check.h"
#include "core/util/sliced_task.h"
#include "core/util/time.h"

namespace capstan::node {

class JobQueue {
 public:
  using Function = SlicedTask::Function;

  // `wants_turn` asks the owner for a call of run_slice(). It may be null.
  explicit JobQueue(std::function<void(Micros delay)> wants_turn)
      : wants_turn_(std::move(wants_turn)) {}
  ~JobQueue() { task_.finish(); }

  void add(Function job, Function completion) {
    if (stopped_) {
      job();
      return completion();
    }
    jobs_.emplace_back(std::move(job), std::move(completion));
    if (wants_turn_) wants_turn_(0);
  }

  void run_slice() {
    if (jobs_.empty()) return;
    if (task_.suspended() ? task_.resume() : task_.start(std::move(jobs_.front().first))) {
      Function completion = std::move(jobs_.front().second);
      jobs_.pop_front();
      completion();
    }
    if (!jobs_.empty() && wants_turn_) wants_turn_(0);
  }

  // Completes all jobs. Later ones complete within add().
  void stop() {
    while (!jobs_.empty()) run_slice();
    CAPSTAN_ASSERT(task_.idle());
    stopped_ = true;
  }

 private:
  std::function<void(Micros)> wants_turn_;
  std::deque<std::pair<Function, Function>> jobs_;
  SlicedTask task_;
  bool stopped_ = false;
};

}  // namespace capstan::node
