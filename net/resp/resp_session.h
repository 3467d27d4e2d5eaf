// One connection of the Redis protocol. What clients ask is answered in their order; what they have
// subscribed to is told in between. The code stands in resp_server.cc (bytes in, answers out),
// resp_session.cc (commands), resp_subscriber.cc (pub/sub) and resp_connection.cc (lifetime).
#pragma once

#include <climits>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "net/resp/resp_blocked_pop.h"
#include "net/resp/resp_clients.h"
#include "net/resp/resp_commands.h"
#include "net/resp/resp_database.h"
#include "net/resp/resp_deliveries.h"
#include "net/resp/resp_listener.h"
#include "net/resp/resp_read_round.h"
#include "net/resp/resp_text.h"
#include "net/resp/resp_timings.h"
#include "net/resp/resp_transaction.h"
#include "net/resp/resp_waits.h"
#include "net/service/session.h"

namespace capstan::net {

class RespSession final : public Session,
                          public pubsub::Subscriber,
                          public std::enable_shared_from_this<RespSession> {
 public:
  RespSession(DoorContext& door, std::function<void()> wake);
  ~RespSession() override;

  void set_address(const std::string& remote) override {
    address_ = remote;
    detect_sentinel_client();
  }
  void on_message(const pubsub::Topic& topic, ByteView channel, ByteView payload) override;
  void receive(ByteView bytes) override;
  void produce(std::string& out, std::size_t room) override;
  bool finished() const override {
    return (deaf_ || (input_ended_ && !held_up_)) && (pipe_.empty() || first_ >= end_slot_);
  }
  bool end_input() override { return input_ended_ = true; }
  bool full() const override;
  void shut() override;
  void tick() override;
  std::size_t requests_in_flight() const override { return pipe_.size() + joined_commands_; }

  // The rows of the command table that have a handler.
  static std::span<const RespCommand> connection_commands();

 private:
  class Batch;                                            // net/resp/resp_batch.h
  class Proposal;                                         // net/resp/resp_proposal.h
  static constexpr std::size_t kJoinedBytes = 16 * 1024;  // of replies that share a buffer
  static constexpr std::size_t kShortReplyBytes = 64;
  static constexpr std::uint64_t kNoEndSlot = UINT64_MAX;
  static constexpr std::string_view kWatchNeedsCp =
      "ERR refused: WATCH requires CP mode. In AP mode another replica could accept a "
      "conflicting write concurrently. MULTI without WATCH is supported. --conditions=local lets "
      "each replica decide";

  using Kind = RespCommand::Kind;
  using Say = std::move_only_function<void(RespWriter&, Reply&)>;
  using Next = std::move_only_function<std::optional<RequestBody>(Reply&)>;
  struct Steps {
    Say say;
    Next next;
    bool watches = false;  // WATCH or its EXEC, whose CP reads are always linearizable
    RespTransaction::Detach detach = {};
    std::size_t bytes = 0;  // that `say` holds, beside the request
  };
  struct Slot {
    std::string said;  // can start with the replies of earlier slots, which are then empty
    std::uint32_t commands = 1;  // more in a batch
    bool ready = false;
    bool writes = false;  // the request that the node has
    bool standalone = false;  // writing the reply does not use the session
    ClientAccount::Pending charge = {};
    decltype(RespPlan::say) say_plan;  // null: steps->say writes the reply
    std::unique_ptr<Steps> steps;      // null for a plan of one request
  };

  // A Redis login lasts as long as its connection.
  Caller caller(std::string token) const {
    Caller logged_in = Session::caller(std::move(token));
    logged_in.token_in_use = true;
    return logged_in;
  }

  std::size_t read(ByteView bytes);
  RespRequest::Found read_ahead(ByteView bytes, std::size_t& count);
  bool hold(std::size_t bytes);
  void close_with_error(std::string text);
  bool may_start(const RespCommand* command, const RespArgs& args);
  void resume_input();
  std::size_t run_some(std::span<const RespRequest> requests);
  void count_pending(Kind kind);
  static std::string error_of(const Reply& reply);
  bool must_wait(const RespCommand* command, const RespArgs& args = {}) const;
  bool has_cp_write() const {
    return asked_ > 0 && asked_kind_ == Kind::kWrite && sequencing_ == Sequencing::kWithinKind;
  }
  bool can_follow_write(const RespCommand& read, const RespArgs& args) const;
  bool yields_to_waiters(const RespCommand* command, const RespArgs& args);
  void update_account();
  void run(const RespCommand* command, const RespArgs& args);
  void run_plan(RespPlan&& plan, Kind kind, bool standalone = false);
  bool uses_version_1() const { return context().handler.cluster_version() < ClusterVersion::k2; }
  bool in_multi() const { return transaction_.is_open(); }
  InputLimits input_limits() const {
    return {.request_bytes = context().options.request_bytes_max,
            .bulk_bytes = context().options.bulk_bytes_max};
  }
  // The size limit of a command or a transaction.
  std::size_t command_bytes_max() const {
    return input_limits().ordered_bytes(context().handler.cluster_version());
  }
  RespWriter writer(std::string& out) { return {out, version_, &context().resp_stats}; }
  // The command has its slot.
  void begin_timing(const RespCommand& command, ByteView argument = {}) {
    timings_.begin(command, argument, std::max<std::uint64_t>(next_slot(), 1) - 1, context().now);
  }
  bool watches_ap_key(const RequestBody& body) const;
  // That of the next command. In a transaction, it follows the queued SELECT commands.
  std::size_t selected() const { return transaction_.database().value_or(database_); }
  Database database() const {
    const bool has_databases = context().handler.cluster_version() >= ClusterVersion::k4;
    return has_databases ? Database(selected()) : Database();
  }
  const char* database_error() const;
  // Moves the plan of a script into the database. Returns an error.
  std::optional<PlanError> place_script(RespPlan& plan) const;
  Planned plan_of(const RespCommand& command, const RespArgs& args) const;
  void queue(RespPlan plan, Kind kind, const RespArgs& args, bool standalone = false);
  void run_with_plan(const RespCommand& command, const RespArgs& args);
  // Answers a command that needs no data, or queues its reply in a transaction. The reply has at
  // most kShortReplyBytes more than `text_bytes`. describe() is for replies of unknown size.
  void run_local(const RespArgs& args, std::move_only_function<void(RespWriter&)> reply,
                 std::size_t text_bytes = 0);
  // Replies with an error. In a transaction, only this command fails, at EXEC.
  void fail(const RespArgs& args, std::string text) {
    const std::size_t bytes = text.size();
    run_local(args, [text = std::move(text)](RespWriter& out) { out.error(text); }, bytes);
  }
  // The same, but a refusal that Redis lacks makes the whole transaction fail.
  void fail(const RespArgs& args, const PlanError& error) {
    if (error.names_reserved_key || !error.limit.empty()) return reject(error.message());
    fail(args, error.text);
  }
  // Replies with an error, and makes an open transaction fail.
  void reject(std::string text) {
    transaction_.abort();
    say_error(std::move(text));
  }
  void refuse(Refusal refusal);

  // Ends the connection after the replies of the earlier slots.
  void close_before(std::uint64_t slot);
  std::uint64_t next_slot() const { return first_ + pipe_.size(); }
  // Closes the connection of a Sentinel client in place of this reply. Returns false for others.
  bool fail_over(std::uint64_t slot);
  // The same if another node may be able to serve the request that got `failure`.
  bool fails_over(const Reply& failure, std::uint64_t slot);
  void detect_sentinel_client();
  std::string host() const { return address_.substr(0, address_.rfind(':')); }
  std::string_view user() const { return token_.empty() ? certificate_name() : user_; }
  pubsub::Broker& broker() const { return *context().broker; }
  bool may_publish();
  void publish_key_miss(ByteView key);
  NotifyMask notify_mask() const { return NotifyMask::of(broker(), user()); }
  bool is_permitted(const RequestBody& body) const {
    return !context().handler.denied(caller(token_), body);
  }
  bool has_root_role() const { return is_permitted(HashRequest{}); }
  std::optional<Refusal> login_refusal() const {
    return context().handler.denied(caller(token_), StatusRequest{.needs_login = true});
  }
  // The error for a client that has not logged in although it must.
  std::optional<std::string> missing_login() const;

  // What a request is answered with: at once, or when the node has answered `body`.
  template <class Write>
  void say(Write write) {
    Slot& slot = pipe_.emplace_back();
    RespWriter out = writer(slot.said);
    write(out);
    if (const std::size_t most = context().options.reply_bytes_max; slot.said.size() > most) {
      std::string().swap(slot.said);
      out.error(reply_limit_error(most));
    }
    finish(slot);
  }
  void say_error(std::string text) {
    say([&](RespWriter& out) { out.error(text); });
  }
  void say_ok() {
    say([](RespWriter& out) { out.simple("OK"); });
  }
  // `next`: what is to be asked before it says anything.
  void ask(Kind kind, RequestBody body, Say say, Next next = nullptr);
  void ask(Kind kind, RequestBody body, Steps steps, bool standalone = false);
  // Sends the first request of the last slot.
  void start(Kind kind, Request&& request);
  void send(std::uint64_t number, Request&& request);
  void answer(std::uint64_t number, Reply& reply);
  void write_reply(std::size_t index, Reply& reply);
  void write_long_reply(std::uint64_t number, ReplyBody&& body);
  // Writes can complete out of order, and the last command counts. `ends_batch`: the command
  // follows the other writes of its slot.
  void wrote(std::uint64_t slot, Reply&& reply, bool ends_batch = false);
  void finish(Slot& slot, std::size_t from = 0);
  void give(std::string& out, std::size_t end);

  // A blocking pop. It holds one slot, and later commands wait until it has its reply.
  void block(PopCommand command);
  void advance_blocked();
  // Extends the answer to a pop, so that its elements return if the connection is closed first.
  Answer returning_elements(Answer deliver);
  void unblock_with(DataResult&& result);
  void unblock(const std::function<void(RespWriter&)>& write);
  // Ends the wait and the connection. The later commands may rely on its result, so none runs.
  void abandon_blocked(std::string_view error);

  // Commands of the connection itself.
  void eval(const RespArgs& args, bool by_digest, Kind kind);
  void script(const RespArgs& args);
  void sentinel(const RespArgs& args);
  void role(const RespArgs& args);
  void describe_channels(const RespArgs& args);
  ClientInfo client_info() const;
  std::expected<std::vector<RespSession*>, std::string> select_clients(
      const std::expected<ClientFilter, std::string>& filter);
  void list_clients(RespWriter& out, const RespArgs& args);
  void kill_clients(const RespArgs& args);
  void client(const RespArgs& args);
  void capstan(const RespArgs& args);
  void set_or_show_consistency(const RespArgs& args);
  void question(std::expected<RespQuestion, std::string> asked);
  void listen(const RespArgs& args, bool begins);
  bool hear();
  // Whether the unsent output has reached the limit of a subscriber.
  bool is_far_behind() const;
  // The last slot if it is ready and has room for more output, or else a new one.
  Slot& slot_to_append();
  void auth(std::string user, std::string password, Say then);
  void hello(const RespArgs& args);
  void watch(const RespArgs& args);
  void unwatch(const RespArgs& args);
  void multi(const RespArgs& args);
  void exec(const RespArgs& args);
  void discard(const RespArgs& args);
  void log_in(const RespArgs& args);
  void ping(const RespArgs& args);
  void echo(const RespArgs& args);
  void time(const RespArgs& args);
  void select(const RespArgs& args);
  void quit(const RespArgs& args);
  void reset(const RespArgs& args);
  void config(const RespArgs& args);
  void flush(const RespArgs& args, bool all_databases);
  void scan(const RespArgs& args, char type);
  void publish(const RespArgs& args);
  void wait(const RespArgs& args);
  void dbsize(const RespArgs& args);
  void info(const RespArgs& args);
  // Null if the client may not read the status. The command is then rejected.
  TransactionStatus* transaction_status();
  // Runs a command that changes nothing and needs no request.
  void describe(const RespArgs& args, std::function<void(RespWriter&, const RespArgs&)> write);

  const std::int64_t id_;
  std::string address_, user_;
  const Micros opened_ = context().now;
  Micros last_input_ = opened_;
  const RespCommand* last_command_ = nullptr;
  bool fails_over_ = context().options.redis_failover;
  int detection_ticks_ = 10;  // for which the client can still be recognised as a Sentinel client
  bool awaits_broker_ = false;
  std::uint64_t end_slot_ = kNoEndSlot;  // the first one that is not sent

  std::string unread_;
  bool held_up_ = false;    // there is a whole request in it that must wait
  int unread_ticks_ = 0;    // for which the client has taken none of its replies
  std::size_t budget_ = 0;  // drawn for it
  std::vector<RespRequest> requests_;
  RespDiscard discard_;
  std::deque<Slot> pipe_;    // in order of arrival
  std::uint64_t first_ = 0;  // number of pipe_.front()
  std::size_t sent_ = 0;     // of pipe_.front().said
  std::size_t joined_commands_ = 0;  // beyond the first of each slot
  TxnResult single_;         // for as_txn(); empty between replies
  // What the node has not answered yet, and the kind of the last of it.
  std::size_t asked_ = 0;
  Kind asked_kind_ = Kind::kRead;
  Sequencing sequencing_ = Sequencing::kTotal;  // the weakest among them
  std::size_t reads_behind_write_ = 0;  // since the last write; they count as writes above
  std::size_t unpaced_bytes_ = 0;  // the most that such reads can return, since asked_ was 0
  ReadRound round_;
  CommandTimings timings_{context().resp_stats};

  int version_ = 2;
  std::string name_, token_, library_, library_version_;
  std::pair<std::uint64_t, bool> last_write_at_;  // see wrote()
  Reply last_write_;         // without its body; for CAPSTAN OUTCOME
  int in_log_at_ = INT_MAX;  // so many nodes are known to have all that it wrote in CP mode
  Epoch epoch_;              // of CAPSTAN EPOCH
  Consistency consistency_;  // of CAPSTAN CONSISTENCY
  bool select_failed_ = false;   // the client may believe that it is in another database
  std::size_t database_ = 0;
  RespTransaction transaction_;
  bool input_ended_ = false;
  std::unique_ptr<BlockedPop> blocked_;
  std::uint64_t blocked_slot_ = 0;
  Deliveries deliveries_{context()};
  std::optional<Micros> pop_deadline_;    // of a request for which the engine has none
  std::optional<Micros> yields_since_;    // the next command waits for blocked clients
  std::optional<RespListener> listener_;  // while it has subscribed to anything
  bool deaf_ = false;                     // nothing more is read: the last answer is on its way
};

}  // namespace capstan::net
