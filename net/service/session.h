// A session: one client's protocol on one connection, bytes in and bytes out. It never sees a
// socket, so that a test can be the socket; net/door/door.cc joins the two.
//
//   socket ─► receive() ─► Handler ─► answer ─► (wake) ─► produce() ─► socket
//
// Sessions are held by shared_ptr: answers that come late hold a weak one.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "core/api/request.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "engine/request_check.h"
#include "net/service/door_options.h"
#include "net/service/handler.h"
#include "net/service/leader_waits.h"
#include "net/service/reply_buffers.h"
#include "net/service/reply_jobs.h"
#include "net/service/resp_cursors.h"
#include "net/service/resp_stats.h"

namespace capstan::net {

class PopReturns;
class RespSession;
class ScriptCache;
class WaitQueues;

// What all sessions of a door share.
struct DoorContext {
  Handler& handler;
  AdminHandler& admin;
  const DoorOptions& options;
  DoorCounts counts;
  Micros now = 0;  // monotonic, of this turn
  RespCursors resp_cursors = {};
  RespStats resp_stats = {};
  std::uint64_t tcp_port = 0;  // of the first listener; 0 if it has none
  // Runs what it is given in a turn to come: others have theirs before.
  std::function<void(std::move_only_function<void()>)> later = [](auto task) { task(); };
  ClientBudget budget{options.memory_bytes_max};
  std::weak_ptr<WaitQueues> wait_queues = {};  // owned by the clients that are blocked
  std::shared_ptr<LeaderWaits> leader_waits = std::make_shared<LeaderWaits>(handler);
  ReplyBuffers reply_buffers = {};
  std::shared_ptr<pubsub::Broker> broker = options.broker;
  std::map<std::int64_t, RespSession*> resp_sessions = {};  // by client ID
  std::shared_ptr<ScriptCache> scripts = {};
  std::shared_ptr<PopReturns> pop_returns = {};
  // If set, only HTTP health checks are served. Other requests are refused with the returned cause.
  std::function<std::string()> unavailable = {};
  ReplyJobs reply_jobs{later, options.memory_bytes_max};

  // Bytes of incomplete requests are drawn from one budget. False: it is used up.
  bool take_buffer(std::size_t bytes) {
    if (counts.buffered_bytes + bytes > options.buffered_bytes_max) return false;
    counts.buffered_bytes += bytes;
    return true;
  }
  void give_buffer(std::size_t bytes) { counts.buffered_bytes -= bytes; }

  Mode default_mode() const { return handler.default_mode().value_or(options.mode); }
};

// Whether a write can have a large reply, for ClientAccount::begin_request().
inline bool returns_data(const RequestBody& write) {
  if (const auto* put = std::get_if<PutRequest>(&write)) return put->prev_kv;
  if (const auto* erase = std::get_if<DeleteRangeRequest>(&write)) return erase->prev_kv;
  return std::holds_alternative<TxnRequest>(write) || std::holds_alternative<RangeRequest>(write);
}

// The memory of a decoded transaction, without its keys and values.
inline std::size_t structure_bytes(const TxnRequest& txn) {
  std::size_t bytes = txn.compare.size() * sizeof(Compare);
  for (const auto* branch : {&txn.success, &txn.failure}) {
    for (const RequestOp& op : *branch) {
      bytes += sizeof op;
      if (const auto* nested = std::get_if<TxnRequest>(&op.op)) bytes += structure_bytes(*nested);
      if (const auto* data = std::get_if<DataRequest>(&op.op)) {
        bytes += data->args.size() * sizeof(std::string);
      }
    }
  }
  return bytes;
}

// Frees the capacity that a large message has left in a buffer, because only its size is charged.
inline void trim_buffer(std::string& buffer) {
  if (buffer.capacity() > 4096 + 4 * buffer.size()) buffer.shrink_to_fit();
}

class Session {
 public:
  // `wake` is called when produce() would have something to say, from receive() or from an answer;
  // it must only take a note.
  Session(DoorContext& context, std::function<void()> wake)
      : context_(context),
        wake_(std::move(wake)),
        account_(std::make_shared<ClientAccount>(context.budget, wake_)) {}
  virtual ~Session() {
    give_buffer(account_->usage()[MemoryUse::kInput]);
    release_output(output_bytes_);
    account_->detach();
  }
  Session(const Session&) = delete;

  // Whose certificate the connection showed; before the first byte.
  void known_as(std::string certificate_name) { certificate_name_ = std::move(certificate_name); }
  virtual void set_address(const std::string& /*remote*/) {}
  void set_arrival(Arrival arrival) { arrival_ = arrival; }
  Arrival arrival() const { return arrival_; }

  // What the client sent.
  virtual void receive(ByteView bytes) = 0;
  // Appends what should go to the client now, at least one byte if there is anything and roughly at
  // most `room`. Call again when there is room.
  virtual void produce(std::string& out, std::size_t room) = 0;
  // Nothing will be said any more: close once everything produced is written.
  virtual bool finished() const = 0;
  // What it was given waits for answers: give it no more until produce() has found it otherwise.
  virtual bool full() const { return false; }
  // Says that no new request is welcome; finished() follows when those in flight are answered.
  virtual void shut() = 0;
  // The client has closed its sending side, or has gone; the two look alike. True: the session
  // answers the complete requests, cancels those that wait indefinitely, and then is finished().
  // False: close the connection now.
  virtual bool end_input() { return false; }
  // About ten times a second.
  virtual void tick() = 0;
  virtual std::size_t requests_in_flight() const = 0;

  // Ask it before starting a request or producing a message of a stream.
  ClientAccount& account() const { return *account_; }

 protected:
  // Charges for input. False: the request must be refused. All charges end with the session.
  bool take_buffer(std::size_t bytes) {
    if (!context_.take_buffer(bytes)) return false;
    account_->add(MemoryUse::kInput, static_cast<std::ptrdiff_t>(bytes));
    return true;
  }
  void give_buffer(std::size_t bytes) {
    context_.give_buffer(bytes);
    account_->add(MemoryUse::kInput, -static_cast<std::ptrdiff_t>(bytes));
  }
  // Charges for one encoded reply, until its memory is freed. Removes it if the account is closed.
  // The reply starts at offset `from`; the bytes before it are already charged.
  void hold_output(std::string& reply, std::size_t from = 0) {
    const auto bytes = static_cast<std::ptrdiff_t>(reply.size() - from);
    account_->add_output(bytes);
    if (account_->closed()) {
      account_->add_output(-bytes);
      reply.resize(from);
      reply.shrink_to_fit();
    }
    output_bytes_ += reply.size() - from;
    context_.counts.waiting_out_bytes += reply.size() - from;
  }
  void release_output(std::size_t bytes) {
    account_->add_output(-static_cast<std::ptrdiff_t>(bytes));
    output_bytes_ -= bytes;
    context_.counts.waiting_out_bytes -= bytes;
  }
  // Charges for a request until ClientAccount::end_request().
  ClientAccount::Pending begin_request(const RequestBody& body, bool writes) {
    const auto* txn = std::get_if<TxnRequest>(&body);
    return account_->begin_request(request_bytes(body) + (txn ? structure_bytes(*txn) : 0),
                                   writes && returns_data(body));
  }
  std::size_t output_bytes() const { return output_bytes_; }
  void encode_in_slices(Reply&& reply, ReplyJobs::Encode encode) {
    context_.reply_jobs.add(account_, std::move(reply), std::move(encode));
  }
  void set_needs_reply(bool needs) {
    account_->set_needs_reply(needs && !context_.reply_jobs.has_reply_for(*account_));
  }

  DoorContext& context() { return context_; }
  const DoorContext& context() const { return context_; }
  const std::string& certificate_name() const { return certificate_name_; }
  void wake() { wake_(); }
  // Who asks with this token, or with none.
  Caller caller(std::string token) const {
    return {.token = std::move(token), .certificate_name = certificate_name_, .gate = account_};
  }

 private:
  DoorContext& context_;
  std::function<void()> wake_;
  std::shared_ptr<ClientAccount> account_;
  std::size_t output_bytes_ = 0;
  std::string certificate_name_;
  Arrival arrival_;
};

}  // namespace capstan::net
