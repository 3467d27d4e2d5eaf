#include "sim/node.h"

#include <map>

#include "core/util/check.h"

namespace capstan::sim {

void Node::host(std::unique_ptr<node::Machine> machine) {
  CAPSTAN_ASSERT(!running());
  machine_ = std::move(machine);
}

void Node::begin_turns() {
  schedule_tick();
  wake();
}

void Node::end_life() {
  ++life_;
  machine_.reset();
  inbox_.clear();
  next_turn_.reset();
  paused_ = tick_due_ = false;
}

void Node::post(Task task, int source) {
  if (!running()) return;
  inbox_.emplace_back(source, std::move(task));
  wake();
}

void Node::set_paused(bool paused) {
  paused_ = paused;
  network_->set_paused(number_, paused);
  wake();
}

void Node::wake() {
  if (!running() || paused_) return;
  if (const std::optional<Micros> delay = turn_delay()) wake_after(*delay);
}

void Node::wake_after(Micros delay) {
  const Micros at = time_.now() + delay;
  if (!running() || (next_turn_ && *next_turn_ <= at)) return;
  next_turn_ = at;
  time_.at(at, [this, at, life = life_] {
    if (life != life_ || next_turn_ != at) return;
    next_turn_.reset();
    if (!paused_) turn();
  });
}

void Node::take_inbox(std::size_t limit) {
  std::map<int, std::size_t> taken;
  for (auto& [source, task] : std::exchange(inbox_, {})) {
    if (limit == 0 || ++taken[source] <= limit) {
      task(*machine_);
    } else {
      inbox_.emplace_back(source, std::move(task));
    }
  }
}

void Node::take_tick() {
  if (std::exchange(tick_due_, false)) machine_->tick();
}

void Node::schedule_tick() {
  time_.after(tick_interval_, [this, life = life_] {
    if (life != life_) return;
    tick_due_ = true;
    wake();
    schedule_tick();
  });
}

Now Node::clock(Micros wall_offset) const {
  return {.monotonic = time_.now() + (number_ + Micros{1}) * 1'000 * kSecond,
          .wall = time_.now() + kWallOrigin + wall_offset};
}

}  // namespace capstan::sim
