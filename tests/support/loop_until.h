// Runs a real loop until a condition holds, looked at after every turn; never sleeps, never waits
// for longer than a test may hang.
#pragma once

#include <functional>
#include <utility>

#include "net/io/uv_loop.h"
#include "net/io/uv_timer.h"

namespace capstan::test {

// Calls a function at the end of every turn of the loop.
class AfterEachTurn final : net::TurnUser {
 public:
  AfterEachTurn(net::Loop& loop, std::function<void()> call) : loop_(loop), call_(std::move(call)) {
    loop.add_turn_user(*this);
  }
  ~AfterEachTurn() override { loop_.remove_turn_user(*this); }

 private:
  void begin_turn(Now) override {}
  void end_turn() override { call_(); }
  net::Loop& loop_;
  std::function<void()> call_;
};

// True: the condition held. False: it did not within `limit`, which only a broken test reaches.
inline bool run_until(net::Loop& loop, const std::function<bool()>& holds,
                      Micros limit = 20 * kSecond) {
  const AfterEachTurn watcher(loop, [&] {
    if (holds()) loop.stop();
  });
  net::Timer deadline(loop);
  bool late = false;
  deadline.start(limit, [&] {
    late = true;
    loop.stop();
  });
  loop.defer([] {});  // so that there is a first turn
  loop.run();
  return !late || holds();
}

// Lets the loop work for `time`, to show that something does not happen.
inline void run_for(net::Loop& loop, Micros time) {
  net::Timer end(loop);
  end.start(time, [&] { loop.stop(); });
  loop.run();
}

}  // namespace capstan::test
