// Delivers fault-injection commands to one node. The node forgets them when it is killed and cannot
// take them while it is paused, so they are sent again when it runs. Loop thread only.
#pragma once

#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "net/io/uv_timer.h"
#include "net/service/handler.h"

namespace capstan::lab {

class FaultSender {
 public:
  using Done = std::function<void(std::string failure)>;  // empty on success
  using Post = std::function<void(const net::LabCommand&, Done)>;

  // `delays` are the link latencies. They stay in force through every heal.
  FaultSender(net::Loop& loop, Post post, std::vector<net::LabCommand> delays);

  // Starts to send the delays on the first call. Returns true once no command is waiting.
  bool settle();
  // Succeeds at once if the node is stopped.
  void send(net::LabCommand command, const Done& done);

  void paused() { state_ = State::kPaused; }
  void killed() { state_ = State::kKilled; }
  void runs_again();
  // Not empty if a waiting command has failed for a long time.
  const std::string& failure() const { return failure_; }

 private:
  enum class State : std::uint8_t { kRunning, kPaused, kKilled };
  void flush();

  Post post_;
  std::vector<net::LabCommand> delays_;
  std::optional<net::LabCommand> active_;
  std::deque<net::LabCommand> waiting_;
  net::Timer retry_;
  State state_ = State::kRunning;
  bool delays_queued_ = false, sending_ = false;
  int failures_ = 0;
  std::string failure_;
};

}  // namespace capstan::lab
