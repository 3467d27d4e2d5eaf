// The state outside the keys that Redis clients leave on a node. A proxy that moves a connection
// sends the same commands to the next node first.
//
// Invariant: a node that runs the commands of a log in order has the state that the log describes.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "lab/program/redis_command.h"
#include "lab/program/redis_reply.h"

namespace capstan::lab {

// The database, the login, the protocol version and the name of one connection.
class RedisConnectionState {
 public:
  void answered(const RedisCommand& command, const RedisReply& reply);

  bool in_transaction() const { return in_transaction_; }
  // A transaction and a watch exist only on their node.
  bool can_move() const { return !in_transaction_ && !is_watching_; }
  const std::vector<std::string>& log() const { return log_; }  // it only grows

 private:
  std::vector<std::string> log_, queued_;
  bool in_transaction_ = false, is_watching_ = false;
};

// The scripts and settings that all connections share.
class RedisNodeState {
 public:
  void answered(std::uint32_t node, const RedisCommand& command, const RedisReply& reply);

  std::size_t size() const { return log_.size(); }
  // The end of the log, from the first command that the node may lack.
  std::span<const std::string> missing_at(std::uint32_t node) const;
  // The node has run the first `count` commands.
  void confirm(std::uint32_t node, std::size_t count);

 private:
  std::vector<std::string> log_;
  std::set<std::string> scripts_;  // the commands that loaded one since the last other entry
  std::map<std::uint32_t, std::size_t> confirmed_;
};

}  // namespace capstan::lab
