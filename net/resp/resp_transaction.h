// The transaction of one Redis connection, from its first WATCH or its MULTI until EXEC.
//
// It queues the plans of the commands, and joins them into one request. It does no I/O. The
// connection replaces it with a new one after EXEC, DISCARD, RESET and an UNWATCH outside MULTI.
//
// Invariants:
// - Only an open transaction has commands, and only an open one can be aborted.
// - An aborted transaction keeps no plan. It yields no request, and neither does one whose WATCH
//   has failed.
// - The queued commands are within the limits.
// - The replies that the connection builds itself take at most `reply_bytes` together. No request
//   budget covers them.
#pragma once

#include <cstddef>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "net/resp/resp_commands.h"
#include "net/resp/resp_transaction_status.h"

namespace capstan::net {

class RespTransaction {
 public:
  struct Limits {
    std::size_t commands = 0, request_bytes = 0;
    std::size_t message_bytes = 0;  // published messages are no part of the request
    std::size_t reply_bytes = 0;
  };
  struct Traits {
    bool writes = false, publishes = false;
    bool standalone = false;  // writing the reply does not use the connection
  };
  // Writes the replies that use the connection, so that `say` no longer does. The number is the
  // protocol version.
  using Detach = std::move_only_function<void(int, Reply&)>;
  struct Joined {
    TxnRequest request;
    std::move_only_function<void(RespWriter&, Reply&)> say;
    std::unique_ptr<TransactionStatus> status;  // null without DBSIZE and INFO
    RespCommand::Kind kind;                     // kSession: later commands must wait
    Detach detach;                              // null if all commands are standalone
    std::size_t local_bytes;                    // that `say` holds for commands without a request
  };

  // A WATCH counts as failed from begin_watch() until finish_watch().
  void begin_watch() { ++failed_watches_; }
  void finish_watch(std::vector<Compare> unchanged);
  std::span<const Compare> watched() const { return watched_; }

  void open(Limits limits);
  bool is_open() const { return open_; }
  // Stands for a MULTI that was refused. It is open and aborted, so no later command runs alone.
  void open_refused();
  bool is_refused() const { return refused_; }
  // Makes EXEC fail. It has no effect outside MULTI.
  void abort();

  // Aborts and returns the error if the command exceeds a limit.
  std::optional<std::string> add(RespPlan plan, const RespArgs& args, Traits traits);
  // Counts bytes that the next command needs besides its arguments.
  void charge(std::size_t bytes) { request_bytes_ += bytes; }
  // Counts the reply that the connection will build for the next command.
  void reserve_reply(std::size_t bytes) { reply_bytes_ += bytes; }
  bool has_reply_room() const { return reply_bytes_ <= limits_.reply_bytes; }
  // Plans a reply that changes nothing, and reserves the size of its `trial`. The reply can have
  // grown by EXEC. If it exceeds the limit then, it and the later descriptions become errors.
  RespPlan plan_description(std::string trial, std::move_only_function<void(RespWriter&)> write);
  // Returns false if an earlier command has the script, whose source counts only once.
  bool add_script(const SharedScript& script);
  TransactionStatus& status();
  // The database of the later commands. The connection keeps it only if EXEC succeeds.
  void select(std::size_t database) { database_ = database; }
  std::optional<std::size_t> database() const { return database_; }

  // That of EXEC.
  RespCommand::Kind kind() const;
  std::size_t size() const { return plans_.size(); }
  std::size_t memory_bytes() const;

  // Returns the request of EXEC, or its error.
  std::expected<Joined, std::string> join(ClusterVersion active) &&;

 private:
  bool open_ = false, aborted_ = false, refused_ = false, writes_ = false;
  int failed_watches_ = 0;
  Limits limits_;
  std::vector<Compare> watched_;
  std::vector<RespPlan> plans_;
  std::vector<std::size_t> attached_;      // the plans that are not standalone
  std::set<const SharedScript*> scripts_;  // the plans own them
  std::unique_ptr<TransactionStatus> status_;
  std::optional<std::size_t> database_;
  std::size_t request_bytes_ = 0, message_bytes_ = 0, plan_bytes_ = 0, watched_bytes_ = 0;
  std::size_t reply_bytes_ = 0, local_argument_bytes_ = 0;
  // The bytes by which the descriptions may grow; nullopt once one has exceeded them.
  std::shared_ptr<std::optional<std::size_t>> reply_room_;
};

std::string reply_limit_error(std::size_t reply_bytes_max);

}  // namespace capstan::net
