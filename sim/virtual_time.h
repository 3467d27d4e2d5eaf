// Time that this process keeps: events in the order of their moments, and of their scheduling where
// those are alike; time jumps from one to the next.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "core/util/time.h"

namespace capstan::sim {

inline constexpr Micros kWallOrigin = 1'700'000'000 * kSecond;  // the Unix time at time 0

class VirtualTime {
 public:
  using Event = std::move_only_function<void()>;

  Micros now() const { return now_; }

  void at(Micros when, Event event) {
    queue_.push_back({std::max(when, now_), scheduled_++, std::move(event)});
    std::push_heap(queue_.begin(), queue_.end(), later);
  }
  void after(Micros delay, Event event) { at(now_ + delay, std::move(event)); }

  bool has_until(Micros until) const { return !queue_.empty() && queue_.front().when <= until; }
  // Runs the next event; false when there is none.
  bool step() {
    if (queue_.empty()) return false;
    std::pop_heap(queue_.begin(), queue_.end(), later);
    Entry entry = std::move(queue_.back());
    queue_.pop_back();
    CAPSTAN_ASSERT(entry.when >= now_);
    now_ = entry.when;
    entry.event();
    return true;
  }
  // Runs everything up to and including `until`, then stands there.
  void run_until(Micros until) {
    while (has_until(until)) step();
    stand_at(until);
  }
  void stand_at(Micros moment) { now_ = std::max(now_, moment); }

 private:
  struct Entry {
    Micros when;
    std::uint64_t number;
    Event event;
  };
  static bool later(const Entry& a, const Entry& b) {
    return a.when != b.when ? a.when > b.when : a.number > b.number;
  }

  Micros now_ = 0;
  std::uint64_t scheduled_ = 0;
  std::vector<Entry> queue_;  // a heap, the next event on top
};

}  // namespace capstan::sim
