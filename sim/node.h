// The process of a simulated node. It drives a Machine in turns, as the server's event loop does.
// A subclass supplies the storage, the clocks and the delay before a turn.
//
// Messages, requests, disk completions and ticks wait for the next turn. They also wait while the
// node is paused. The end of the process drops them and cancels its timers.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "node/machine/machine.h"
#include "sim/network.h"
#include "sim/virtual_time.h"

namespace capstan::sim {

class Node : public Port, public node::PeerSender {
 public:
  using Task = std::move_only_function<void(node::Machine&)>;
  static constexpr int kFromClients = -1, kFromDisk = -2;  // other sources are peers' numbers

  // Runs `task` in a turn of this process. The tasks of one source keep their order.
  void post(Task task, int source = kFromClients);
  void pause() { set_paused(true); }
  void resume() { set_paused(false); }

  void connect(Network& network) { network_ = &network; }
  int number() const { return number_; }
  node::Machine* machine() const { return machine_.get(); }  // null while the node is down
  bool running() const { return machine_ != nullptr; }
  bool paused() const { return paused_; }
  bool idle() const { return inbox_.empty(); }
  // Grows by one with each start and each stop.
  std::uint64_t life() const { return life_; }

 protected:
  Node(VirtualTime& time, int number) : time_(time), number_(number) {}

  // The time from an event to the turn that handles it. Without a value, no turn is scheduled.
  virtual std::optional<Micros> turn_delay() = 0;
  // Calls begin_turn(), take_inbox(), take_tick() and end_turn().
  virtual void turn() = 0;

  // A start consists of these three calls, in this order.
  void begin_life() { ++life_; }
  void host(std::unique_ptr<node::Machine> machine);
  void begin_turns();
  void end_life();

  // Schedules a turn unless an earlier one is scheduled.
  void wake();
  void wake_after(Micros delay);
  bool turn_scheduled() const { return next_turn_.has_value(); }
  // Runs at most `limit` tasks of each source, or all if it is 0.
  void take_inbox(std::size_t limit = 0);
  void take_tick();
  // The monotonic clocks have different origins, so a comparison between nodes fails.
  Now clock(Micros wall_offset = 0) const;
  void set_tick_interval(Micros interval) { tick_interval_ = interval; }

 private:
  void set_paused(bool paused);
  void schedule_tick();

  VirtualTime& time_;
  const int number_;
  Network* network_ = nullptr;
  Micros tick_interval_ = kTick;
  std::uint64_t life_ = 0;
  std::unique_ptr<node::Machine> machine_;
  std::vector<std::pair<int, Task>> inbox_;  // with their sources
  std::optional<Micros> next_turn_;
  bool paused_ = false, tick_due_ = false;
};

}  // namespace capstan::sim
