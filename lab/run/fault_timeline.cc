#include "lab/run/fault_timeline.h"

#include <algorithm>
#include <utility>

namespace capstan::lab {

FaultTimeline::FaultTimeline(Nodes& nodes, const std::vector<TimedFault>& faults)
    : nodes_(nodes), stages_(faults.size()) {
  for (const TimedFault& fault : faults) {
    const std::size_t window = windows_.size();
    windows_.push_back(
        {fault.kind, *parse_sides(fault.nodes, nodes.size()), fault.at, fault.until});
    steps_.push_back({.at = fault.at, .window = window, .injects = true});
    if (fault.kind == Fault::kFlap) {
      for (Micros at = fault.at + kFlapInterval; at < fault.until; at += kFlapInterval) {
        steps_.push_back({at, window, !steps_.back().injects, true});
      }
    }
    steps_.push_back({.at = fault.until, .window = window});
  }
  // The faults are ordered by start, so a heal precedes a fault that starts at the same time.
  std::ranges::stable_sort(steps_, {}, &Transition::at);
}

void FaultTimeline::advance(Micros origin, Micros now) {
  while (!busy_ && next_ < steps_.size() && steps_[next_].at <= now)
    apply(steps_[next_++], origin, now);
}

void FaultTimeline::apply(const Transition& step, Micros origin, Micros now) {
  FaultWindow& window = windows_[step.window];
  if (!step.injects && !step.inner) window.to = std::max(now, window.from);
  if (!step.inner) stages_[step.window] = step.injects ? Stage::kOrdered : Stage::kHealed;
  busy_ = true;
  const auto done = [this, step, origin, now](std::string failure) {
    busy_ = false;
    if (failure_.empty()) failure_ = std::move(failure);
    if (step.inner) return;
    FaultWindow& fault = windows_[step.window];
    const Micros confirmed = nodes_.now() - origin;
    (step.injects ? fault.injection : fault.healing) = confirmed - now;
    if (!step.injects) return;
    fault.from = confirmed;
    stages_[step.window] = Stage::kActive;
  };
  if ((window.fault != Fault::kPause && window.fault != Fault::kKill) || !nodes_.owns_processes()) {
    if (!step.injects) return nodes_.heal(done);
    // The fault expires by itself if this process is killed.
    const Micros expiry = std::max<Micros>(window.to - now, 0) + 60 * kSecond;
    return nodes_.cut(window.sides, window.fault, expiry, done);
  }
  std::string failure;
  for (const std::uint32_t node : window.sides.front()) {
    if (window.fault == Fault::kPause) {
      step.injects ? nodes_.pause(node) : nodes_.resume(node);
    } else if (step.injects) {
      nodes_.kill(node);
      ++killed_;
    } else {
      if (const Status started = nodes_.restart(node); !started) failure = started.error().context;
      --killed_;
    }
  }
  done(failure);
}

bool FaultTimeline::was_missed(std::size_t window) const {
  return std::ranges::none_of(steps_, [&](const Transition& step) {
    return step.window == window && step.at > windows_[window].from;
  });
}

bool FaultTimeline::separates(std::uint32_t a, std::uint32_t b) const {
  for (std::size_t i = 0; i < windows_.size(); ++i) {
    const Fault fault = windows_[i].fault;
    if (stages_[i] == Stage::kPlanned || stages_[i] == Stage::kHealed || fault == Fault::kPause ||
        fault == Fault::kKill)
      continue;
    if (nodes_.parts(windows_[i].sides, fault, a, b)) return true;
  }
  return false;
}

}  // namespace capstan::lab
