// A real node: the machine on a libuv loop, with its disk thread, links to peers and front door.
//
// The order of start is the order of trust: data directory and lock, identity, log, base, then the
// machine, then the ports. The order of one loop turn is: everything the sockets and the disk have
// to say, then the tick, then the answers. Stopping goes the other way round.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/util/result.h"
#include "node/startup/start_plan.h"

namespace capstan::net {
class Loop;
}

namespace capstan::node {

class Node {
 public:
  // Opens everything; the ready line may be printed on return. Errors carry the sentence for
  // people; kMismatch and kInvalid mean exit 2, kBusy a port or a directory in use, kIo exit 1.
  static Result<std::unique_ptr<Node>> start(net::Loop& loop, StartPlan plan);
  ~Node();

  // `capstan 0.1.0 n1 cp ready: clients http://127.0.0.1:2379, peers http://..., data ./n1.capstan`
  std::string ready_line() const;

  // Takes over what can change while it runs: limits, and the files of a port that has TLS.
  void follow(const ServeConfig& config);

  // Called once if the node must not continue. The handler must call stop().
  static constexpr int kRestart = -1;  // as the exit code: the process must execute itself again
  using ExitHandler = std::function<void(int exit_code, const std::string& reason)>;
  void on_exit(ExitHandler handler);

  // Leadership and unreplicated AP writes handed over, clean mark written, ports closed; then
  // `done`.
  void stop(std::function<void()> done);

 private:
  struct Parts;
  explicit Node(std::unique_ptr<Parts> parts);
  std::unique_ptr<Parts> parts_;
};

}  // namespace capstan::node
