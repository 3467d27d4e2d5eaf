#include "core/util/sliced_task.h"

#include <boost/context/detail/fcontext.hpp>
#include <boost/context/protected_fixedsize_stack.hpp>
#include <cstddef>
#include <memory>
#include <utility>

#include "core/util/check.h"

#if defined(__has_feature)
#define CAPSTAN_HAS_FEATURE(feature) __has_feature(feature)
#else
#define CAPSTAN_HAS_FEATURE(feature) 0
#endif
#if defined(__SANITIZE_ADDRESS__) || CAPSTAN_HAS_FEATURE(address_sanitizer)
#define CAPSTAN_FIBER_ASAN
#include <sanitizer/asan_interface.h>
#include <sanitizer/common_interface_defs.h>
#endif
#if defined(__SANITIZE_THREAD__) || CAPSTAN_HAS_FEATURE(thread_sanitizer)
#define CAPSTAN_FIBER_TSAN
#include <sanitizer/tsan_interface.h>
#endif

namespace capstan {

// A stack that runs the jobs of one task. It uses the lowest layer of Boost.Context, because the
// sanitizers must be told of every switch, and boost::context::fiber makes switches of its own.
class SlicedTask::Fiber {
 public:
  explicit Fiber(SlicedTask& task)
      : task_(task),
        stack_(allocator_.allocate()),
        other_(boost::context::detail::make_fcontext(stack_.sp, stack_.size, run_jobs)) {}
  ~Fiber() {
#ifdef CAPSTAN_FIBER_ASAN
    task_.job_ = [this] { leave_for_good(); };
    switch_stacks();
    constexpr std::size_t kIdleFramesBytes = 16 << 10;  // these frames never return
    __asan_unpoison_memory_region(top() - kIdleFramesBytes, kIdleFramesBytes);
#endif
#ifdef CAPSTAN_FIBER_TSAN
    __tsan_destroy_fiber(other_fiber_);
#endif
    allocator_.deallocate(stack_);
  }
  Fiber(const Fiber&) = delete;
  Fiber& operator=(const Fiber&) = delete;

  // Switches from the caller's stack to the fiber's, or back.
  void switch_stacks() {
#ifdef CAPSTAN_FIBER_ASAN
    void* fake_stack = nullptr;
    __sanitizer_start_switch_fiber(&fake_stack, other_bottom_, other_size_);
#endif
#ifdef CAPSTAN_FIBER_TSAN
    __tsan_switch_to_fiber(std::exchange(other_fiber_, __tsan_get_current_fiber()), 0);
#endif
    other_ = boost::context::detail::jump_fcontext(other_, this).fctx;
#ifdef CAPSTAN_FIBER_ASAN
    __sanitizer_finish_switch_fiber(fake_stack, &other_bottom_, &other_size_);
#endif
  }

 private:
  // As large as the main thread's stack. Only the pages that a job touches take memory.
  static constexpr std::size_t kStackBytes = std::size_t{8} << 20;

  [[noreturn]] static void run_jobs(boost::context::detail::transfer_t from) noexcept {
    Fiber& self = *static_cast<Fiber*>(from.data);
#ifdef CAPSTAN_FIBER_ASAN
    __sanitizer_finish_switch_fiber(nullptr, &self.other_bottom_, &self.other_size_);
#endif
    self.other_ = from.fctx;
    for (;;) {
      self.task_.job_();
      self.switch_stacks();
    }
  }

  SlicedTask& task_;
  boost::context::protected_fixedsize_stack allocator_{kStackBytes};
  boost::context::stack_context stack_;
  boost::context::detail::fcontext_t other_;  // the side that is not running
#ifdef CAPSTAN_FIBER_ASAN
  // ASan frees a fiber's fake stack only if the last switch passes no place to save it.
  void leave_for_good() {
    __sanitizer_start_switch_fiber(nullptr, other_bottom_, other_size_);
    boost::context::detail::jump_fcontext(other_, this);
  }

  char* top() const { return static_cast<char*>(stack_.sp); }
  const void* other_bottom_ = top() - stack_.size;
  std::size_t other_size_ = stack_.size;
#endif
#ifdef CAPSTAN_FIBER_TSAN
  void* other_fiber_ = __tsan_create_fiber(0);
#endif
};

SlicedTask::SlicedTask() = default;

SlicedTask::~SlicedTask() {
  CAPSTAN_ASSERT(!suspended_);
  fiber_.reset();  // it uses job_
}

void SlicedTask::reserve_stack() {
  if (fiber_ == nullptr) fiber_ = std::make_unique<Fiber>(*this);
}

bool SlicedTask::start(Function job) {
  CAPSTAN_ASSERT(!suspended_);
  reserve_stack();
  job_ = std::move(job);
  resumed_ = false;
  return run_slice();
}

bool SlicedTask::resume() {
  CAPSTAN_ASSERT(suspended_);
  resumed_ = true;
  return run_slice();
}

void SlicedTask::finish() {
  while (suspended_) resume();
}

bool SlicedTask::run_slice() {
  CAPSTAN_ASSERT(current == nullptr);
  current = this;
  work_ = 0;
  suspended_ = false;
  fiber_->switch_stacks();
  current = nullptr;
  if (!suspended_) job_ = nullptr;
  return !suspended_;
}

void SlicedTask::suspend() {
  suspended_ = true;
  fiber_->switch_stacks();
}

void SlicedTask::when_idle(Function function) {
  if (idle()) return function();
  postponed_.push_back(std::move(function));
}

void SlicedTask::run_postponed() {
  while (!suspended_ && !postponed_.empty()) {
    Function function = std::move(postponed_.front());
    postponed_.pop_front();
    function();
  }
}

}  // namespace capstan
