// Runs the work of an AP engine as jobs (core/util/sliced_task.h), and queues what must wait for
// one.
//
//   start() ─► resume()* ─► complete() ─► run_waiting() ─► start() ...
//
// From start() until resume() has reported its end, a job owns the replica and the table. A job
// calls no answer, because an answer can start a job of another engine. Waiting functions run in
// the order of their arrival, so requests, peer messages and ticks cannot starve each other.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <utility>

#include "core/storage/table.h"
#include "core/util/check.h"
#include "core/util/sliced_task.h"
#include "engine/engine.h"

namespace capstan::ap {

class JobQueue {
 public:
  using Function = SlicedTask::Function;

  static constexpr std::size_t kWaitingBytesMax = std::size_t{64} << 20;

  // Makes idle() false while the engine calls answers in the middle of its own work.
  class Hold {
   public:
    explicit Hold(JobQueue& queue) : queue_(queue) { ++queue_.holds_; }
    ~Hold() { --queue_.holds_; }
    Hold(const Hold&) = delete;
    Hold& operator=(const Hold&) = delete;

   private:
    JobQueue& queue_;
  };

  JobQueue(const EngineConfig& config, const Table& table) : config_(config), table_(table) {}

  const SlicedTask& task() const { return task_; }
  bool running() const { return running_; }
  // Whether new work may start without overtaking or interrupting other work.
  bool idle() const { return !running_ && holds_ == 0 && waiting_.empty(); }

  // Runs the first slice. Returns true if the job has ended.
  template <class Job>
  bool start(Job job) {
    CAPSTAN_ASSERT(!running_);
    running_ = !task_.start([this, job = std::move(job)]() mutable {
      SlicedTask::count_work(skipped_work_);
      job();
    });
    if (running_) request_turn();
    ran_in_turn_ = running_;
    return !running_;
  }
  // Sets the function that complete() calls for the running job.
  void then(Function completion) { completion_ = std::move(completion); }
  // Runs this turn's slice. If it returns true, the job has ended and complete() must follow.
  bool resume();
  void complete();
  // Runs all remaining slices now. The job counts as running until the next resume().
  void finish() { task_.finish(); }

  bool has_room(std::size_t bytes) const { return waiting_bytes_ + bytes <= kWaitingBytesMax; }
  // `bytes` is the memory that `function` holds.
  void postpone(Function function, std::size_t bytes = 0);
  void when_idle(Function function);
  // Calls the waiting functions until is_turn_over(). Those that they postpone wait for the next
  // call.
  void run_waiting();
  // Whether a job is suspended, or run_waiting() has done about a slice of work.
  bool is_turn_over() const;
  // Asks for another turn if work remains. Call it last in each turn.
  void end_turn();

  void set_first_slice(std::size_t work) { skipped_work_ = SlicedTask::kSliceWork - work; }

 private:
  struct Waiting {
    Function function;
    std::size_t bytes = 0;
  };

  void request_turn();

  const EngineConfig& config_;
  const Table& table_;
  SlicedTask task_;
  bool running_ = false;
  bool ran_in_turn_ = false;  // the running job started in this turn
  bool turn_requested_ = false;
  int holds_ = 0;
  std::size_t skipped_work_ = 0;
  Function completion_;
  std::deque<Waiting> waiting_;
  std::size_t waiting_bytes_ = 0;
  std::uint64_t work_before_turn_ = 0;
};

}  // namespace capstan::ap
