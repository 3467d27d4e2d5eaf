// Chooses the node and the timing of each request of a trial. It does no I/O.
//
// In Condition::kMove, a Redis request goes to the node that is least likely to have the last write
// of its keys:
//
//   CP   writes go to the leader, and reads to the lagging node
//   AP   a request goes to whichever of these two nodes did not take that write
//
// A command that uses no data stays on the connection's first node, so PUBLISH and CLIENT behave as
// on one server.
//
// Invariant: in the other conditions, a connection changes its node only after fail_over().
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <unordered_map>

#include "lab/program/redis_command.h"
#include "lab/program/redis_reply.h"
#include "lab/program/trial.h"

namespace capstan::lab {

class RequestRouter {
 public:
  RequestRouter(const ProgramOptions& options, const Deployment& deployment, Trial trial);

  bool moves_connections() const;
  // The node of a connection whose requests are not understood.
  std::uint32_t node_of(std::uint64_t connection) const;
  // The node for pipelined commands. `previous` answered the connection's last one.
  std::uint32_t route(std::uint64_t connection, const std::deque<RedisCommand>& commands,
                      std::uint32_t previous) const;
  // A flush separates two tests. It waits until the earlier writes have replicated, and its reply
  // waits until the flush has. Otherwise one test would fail on the keys of another.
  Micros earliest_start(const RedisCommand& command) const;
  // Returns the time at which the client may get the reply.
  Micros answered(std::uint32_t node, const RedisCommand& command, const RedisReply& reply,
                  Micros now);

  // Condition::kKill: all requests now avoid the killed node.
  void fail_over() { has_failed_over_ = true; }
  bool is_down(std::uint32_t node) const { return has_failed_over_ && node == kLeaderNode; }

 private:
  struct Write {
    Micros at = 0;
    std::uint32_t node = kLeaderNode;
  };

  const Trial trial_;
  const std::uint32_t nodes_;
  const Mode mode_;
  const Micros pace_;
  Micros replication_time_ = 0;  // 0: every read reflects the earlier writes
  bool has_failed_over_ = false;
  std::optional<Write> last_write_;  // since the last flush
  std::unordered_map<std::string, Write> writes_;
  std::unordered_map<std::string, std::uint32_t> cursors_;  // the node that issued each
};

}  // namespace capstan::lab
