// The first SIGINT or SIGTERM calls `first`, which should end the run. The second one ends the
// process, and the kernel then ends its nodes.
#pragma once

#include <unistd.h>

#include <csignal>
#include <functional>
#include <utility>

#include "net/io/uv_loop.h"

namespace capstan::lab {

class Signals {
 public:
  Signals(net::Loop& loop, const std::function<void()>& first) : loop_(loop) {
    for (const int number : {SIGINT, SIGTERM}) {
      loop_.on_signal(number, [this, first] {
        if (std::exchange(came_, true)) _exit(130);
        first();
      });
    }
  }
  ~Signals() {
    for (const int number : {SIGINT, SIGTERM}) loop_.on_signal(number, nullptr);
  }
  Signals(const Signals&) = delete;
  Signals& operator=(const Signals&) = delete;

 private:
  net::Loop& loop_;
  bool came_ = false;
};

}  // namespace capstan::lab
