// Runs a long computation in slices, so that the event loop can do other work between them.
//
// A job is an ordinary function that runs on a second stack of the calling thread. Code that loops
// over many rows reports its work with count_work(), which suspends the job at the end of a slice.
// Outside a job, that call does nothing. A slice is measured in work, so a run is deterministic.
//
// The owner must keep everything that a suspended job uses unchanged. It postpones such changes
// with when_idle().
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <memory>

namespace capstan {

class SlicedTask {
 public:
  using Function = std::move_only_function<void()>;

  // One unit is about one access to a row. A slice takes a few milliseconds.
  static constexpr std::size_t kSliceWork = 4096;

  SlicedTask();
  // Requires that no job is suspended.
  ~SlicedTask();
  SlicedTask(const SlicedTask&) = delete;
  SlicedTask& operator=(const SlicedTask&) = delete;

  // Maps the stack of the jobs now instead of at the first start().
  void reserve_stack();
  // These run one slice, and return true if the job has ended. A job must not throw or start a job.
  bool start(Function job);
  bool resume();
  // Runs a suspended job to its end.
  void finish();
  bool suspended() const { return suspended_; }

  // False while a job is suspended or a postponed function waits.
  bool idle() const { return !suspended_ && postponed_.empty(); }
  // Calls `function` now if the task is idle, and otherwise from run_postponed(), in order.
  void when_idle(Function function);
  std::size_t postponed() const { return postponed_.size(); }
  void run_postponed();

  // ---- For the code that a job runs

  // May suspend the job, so the caller must hold no lock and no transaction of the backend.
  static void count_work(std::size_t units = 1) {
    if (current == nullptr) return;
    current->work_ += units;
    if (current->work_ >= kSliceWork && current->pins_ == 0) current->suspend();
  }
  static bool can_suspend() { return current != nullptr && current->pins_ == 0; }
  static bool is_slice_over() { return current != nullptr && current->work_ >= kSliceWork; }
  // Whether the running job has needed more than one slice.
  static bool has_resumed() { return current != nullptr && current->resumed_; }

  // Keeps the job running within a scope. Its work still counts.
  class Pin {
   public:
    explicit Pin(bool active = true) : task_(active ? current : nullptr) {
      if (task_ != nullptr) ++task_->pins_;
    }
    ~Pin() {
      if (task_ != nullptr) --task_->pins_;
    }
    Pin(const Pin&) = delete;
    Pin& operator=(const Pin&) = delete;

   private:
    SlicedTask* task_;
  };

 private:
  class Fiber;

  bool run_slice();
  void suspend();

  static inline constinit thread_local SlicedTask* current = nullptr;

  std::unique_ptr<Fiber> fiber_;  // created for the first job
  Function job_;
  std::size_t work_ = 0;  // of the current slice
  int pins_ = 0;
  bool suspended_ = false;
  bool resumed_ = false;
  std::deque<Function> postponed_;
};

// Empties a large node-based container in slices, which its destructor would do in one piece.
// Returns the number of elements that it had.
template <class Container>
std::size_t clear_in_slices(Container& container) {
  const std::size_t size = container.size();
  while (container.size() > SlicedTask::kSliceWork / 8) {
    container.erase(container.begin());
    SlicedTask::count_work();
  }
  container.clear();
  return size;
}

}  // namespace capstan
