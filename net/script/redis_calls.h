// Runs the Redis commands of one script with the plans of the command table.
//
// Invariant: a reply depends only on the script's call and the stored data. The seeds, times and
// cursors that a connection would take from its node come from the call instead.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "core/util/random.h"
#include "engine/script_host.h"
#include "net/resp/resp_channel_snapshot.h"
#include "net/resp/resp_database.h"
#include "net/service/resp_cursors.h"

namespace capstan::net::script {

class RedisCalls {
 public:
  RedisCalls(const ScriptCall& call, ScriptHost& host)
      : host_(host),
        seeds_(~call.seed),
        cursors_(call.seed >> 12),
        database_(call.database),
        subscriptions_(call.subscriptions) {}

  // Returns the reply in RESP. It is valid until the next call, and meaningless if aborted().
  ByteView run(const RespArgs& args);
  // Whether the caller has the permissions for a command. Nullopt: it is not a valid command.
  std::optional<bool> is_permitted(const RespArgs& args) const;
  bool version_5() const { return host_.version_5(); }
  bool aborted() const { return host_.aborted(); }
  // Channels and payloads in turn. The client's node publishes them after the commit.
  std::vector<DataResult> take_messages() { return std::move(messages_); }

  int protocol = 2;  // of the replies

 private:
  const RespCommand* find_command(ByteView name) const;
  void dispatch(const RespArgs& args, RespWriter& out);
  void fail(const PlanError& error, RespWriter& out);
  void run_data_command(const DataCommand& command, const RespArgs& args, RespWriter& out);
  void execute(RespPlan& plan, RespWriter& out);
  void run_plan(const RespCommand& command, const RespArgs& args, RespWriter& out);
  void scan(const RespArgs& args, char type, RespWriter& out);
  void count_keys(RespWriter& out);
  void describe_channels(const RespArgs& args, RespWriter& out);
  void publish(const RespArgs& args, RespWriter& out);

  ScriptHost& host_;
  Rng seeds_;
  RespCursors cursors_;
  Database database_;
  ByteView subscriptions_;
  std::optional<ChannelSnapshot> channels_;  // decoded by the first PUBSUB
  std::string reply_;
  std::vector<DataResult> messages_;
  std::size_t message_bytes_ = 0;
};

}  // namespace capstan::net::script
