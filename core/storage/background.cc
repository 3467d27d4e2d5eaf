#include "core/storage/background.h"

#include <sched.h>
#include <unistd.h>

#include <thread>

namespace capstan::net {
namespace {

bool set_policy(int thread, int policy) {
  const sched_param none{};
  return ::sched_setscheduler(thread, policy, &none) == 0;
}

// Tried on a thread that is not missed.
bool may_return() {
  bool may = false;
  std::thread([&may] { may = set_policy(0, SCHED_IDLE) && set_policy(0, SCHED_OTHER); }).join();
  return may;
}

}  // namespace

Background::Background() : may_return_(may_return()) {}

void Background::begin(Micros now) {
  if (!may_return_ || !set_policy(0, SCHED_IDLE)) return;
  since_ = now;
  thread_ = ::gettid();
}

void Background::end() {
  if (thread_.exchange(0) != 0) set_policy(0, SCHED_OTHER);
}

void Background::look(Micros now) {
  int thread = thread_;
  if (thread == 0 || now - since_ < kPatience) return;
  if (thread_.compare_exchange_strong(thread, 0)) set_policy(thread, SCHED_OTHER);
}

}  // namespace capstan::net
