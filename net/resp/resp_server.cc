#include "net/resp/resp_server.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "core/storage/memtable.h"
#include "core/util/check.h"
#include "core/util/concat.h"
#include "datatypes/request_budget.h"
#include "engine/request_cost.h"
#include "engine/request_traits.h"
#include "engine/write_timeout.h"
#include "net/resp/resp_batch.h"
#include "net/resp/resp_pop_returns.h"
#include "net/resp/resp_session.h"
#include "net/service/reasons.h"

namespace capstan::net {
namespace {

// The word by which Redis's clients know a kind of error.
std::string_view word_of(const Reply& reply) {
  if (reply.outcome == Outcome::kUnknown) return "UNKNOWN";
  switch (reply.lacks_leader ? Reason::kNoLeader : reply.reason) {
    case Reason::kNoQuorum:
    case Reason::kNoLeader:
    case Reason::kNotLeader:
    case Reason::kLeaderLost:
    case Reason::kShuttingDown:
    case Reason::kRecovering:
    case Reason::kWitness:
      return "CLUSTERDOWN";
    case Reason::kOverloaded:
      return "TRYAGAIN";
    case Reason::kStale:
      return "STALE";
    case Reason::kWrongEpoch:
      return "WRONGEPOCH";
    case Reason::kNoSpace:
      return "OOM";
    case Reason::kUserEmpty:
    case Reason::kInvalidToken:
      return "NOAUTH";
    case Reason::kAuthFailed:
      return "WRONGPASS";
    case Reason::kPermissionDenied:
      return "NOPERM";
    default:
      return "ERR";
  }
}

// Another node may be able to serve the request.
bool is_node_failure(const Reply& reply, const Handler& node) {
  if (reply.reason == Reason::kShuttingDown) return true;
  // An AP node that cannot give the default level is no longer the primary.
  const bool lacks_replicas = reply.reason == Reason::kNoQuorum || reply.reason == Reason::kStale ||
                              reply.reason == Reason::kTimeout;
  if (reply.mode == Mode::kAp && lacks_replicas) return !node.accepts_writes();
  const std::string_view word = word_of(reply);
  return reply.mode == Mode::kCp &&
         (word == "CLUSTERDOWN" || word == "UNKNOWN" || reply.reason == Reason::kTimeout);
}

bool is_good(const Reply& reply) {
  return reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal;
}

bool names_keys(const RequestBody& body) {
  return std::holds_alternative<RangeRequest>(body) || std::holds_alternative<PutRequest>(body) ||
         std::holds_alternative<DeleteRangeRequest>(body) ||
         std::holds_alternative<TxnRequest>(body);
}

std::vector<ByteView> key_arguments(const RespCommand& command, const RespArgs& args) {
  std::vector<ByteView> keys;
  const auto count = static_cast<int>(args.size());
  const int last = command.last_key < 0 ? count + command.last_key : command.last_key;
  for (int i = command.first_key; i <= std::min(last, count - 1);
       i += std::max(command.key_step, 1)) {
    keys.push_back(args[static_cast<std::size_t>(i)]);
  }
  return keys;
}

bool returns_one_value(const RequestBody& read) {
  const auto* txn = std::get_if<TxnRequest>(&read);
  if (txn == nullptr) return true;
  if (txn->success.size() != 1) return false;
  const auto* data = std::get_if<DataRequest>(&txn->success.front().op);
  return data == nullptr || is_short_command(*data);
}

// A command such as ZUNIONSTORE can read a large collection once for each of its arguments.
bool combines_collections(const RequestBody& write) {
  const auto* txn = std::get_if<TxnRequest>(&write);
  return txn != nullptr && std::ranges::any_of(txn->success, [](const RequestOp& one) {
           const auto* data = std::get_if<DataRequest>(&one.op);
           const DataCommand* command = data != nullptr ? command_of(*data) : nullptr;
           return command != nullptr && command->kind == DataCommand::Kind::kGathers;
         });
}

// The error of a single command that the data layer rejected, although its request succeeded.
std::optional<std::string> command_error(const Reply& reply) {
  const auto* txn = std::get_if<TxnResult>(&reply.body);
  if (txn == nullptr || txn->responses.size() != 1) return std::nullopt;
  const auto* result = std::get_if<DataResult>(&txn->responses[0].result);
  const auto* error = result != nullptr ? std::get_if<DataError>(&result->value) : nullptr;
  return error != nullptr ? std::optional(error->text) : std::nullopt;
}

}  // namespace

// ---- Bytes in -----------------------------------------------------------------------------------

void RespSession::receive(ByteView bytes) {
  if (deaf_) return;
  last_input_ = context().now;
  if (!bytes.empty()) {
    deliveries_.acknowledge(first_);
    round_.on_input();
  }
  std::size_t used = 0;
  if (unread_.empty()) {
    used = read(bytes);
    unread_.assign(bytes.substr(used));
  } else {
    unread_.append(bytes);
    used = read(unread_);
    unread_.erase(0, used);
  }
  if (deaf_) unread_.clear();
  if (!hold(unread_.size())) {
    unread_.clear();
    hold(0);
    close_with_error("TRYAGAIN too many requests are pending on this node");
  }
}

// Many libraries send a whole pipeline before they read a reply. Both sides would wait forever if
// the node did not buffer the rest.
bool RespSession::full() const {
  constexpr std::size_t kReadAheadBytes = std::size_t{64} << 10;
  if (!held_up_ || unread_.size() <= kReadAheadBytes) return false;
  return unread_ticks_ <= 1 ||
         context().counts.buffered_bytes >= context().options.buffered_bytes_max / 2;
}

void RespSession::close_with_error(std::string text) {
  deaf_ = true;
  ++context().counts.protocol_errors;
  say_error(std::move(text));
}

// Draws from the door's budget for what is not read yet.
bool RespSession::hold(std::size_t bytes) {
  if (bytes > budget_ && !take_buffer(bytes - budget_)) return false;
  if (bytes < budget_) give_buffer(budget_ - bytes);
  budget_ = bytes;
  trim_buffer(unread_);
  return true;
}

// Carries out whole requests, as far as they need not wait; how many bytes these had.
std::size_t RespSession::read(ByteView bytes) {
  std::size_t at = 0;
  held_up_ = false;
  while (!deaf_) {
    const std::optional<std::size_t> skipped = discard_.consume(bytes.substr(at));
    if (!skipped) {
      close_with_error("ERR Protocol error: invalid bulk length");
      break;
    }
    at += *skipped;
    if (!discard_.done()) break;
    std::size_t count = 0;
    const RespRequest::Found found = read_ahead(bytes.substr(at), count);
    for (std::size_t i = 0; i < count && !deaf_ && !held_up_;) {
      const std::size_t end = i + run_some(std::span(requests_).subspan(i, count - i));
      held_up_ = end == i;
      for (; i < end; ++i) at += requests_[i].size();
    }
    if (held_up_ || found == RespRequest::Found::kNothing) break;
    if (found == RespRequest::Found::kError && !deaf_) close_with_error(requests_[count].error());
    if (found == RespRequest::Found::kTooLarge && !deaf_) {
      held_up_ = must_wait(nullptr);
      if (held_up_) break;
      transaction_.abort();
      say_error(requests_[count].error());
      at += requests_[count].size();
      discard_ = requests_[count].discard();
    }
  }
  for (RespRequest& request : requests_) request.trim();
  return at;
}

// Starts the first request, and those that can join it in a batch. Returns their number, or 0 if
// the first must wait.
std::size_t RespSession::run_some(std::span<const RespRequest> requests) {
  const RespArgs& args = requests.front().args();
  if (args.empty()) return 1;
  const RespCommand* command = find_resp_command(args[0]);
  if (!may_start(command, args)) return 0;
  if (command != nullptr && (command->flags & RespCommand::kPublishes) != 0 && !may_publish()) {
    return 0;
  }
  last_command_ = command;
  context().resp_stats.sample_rate(context().now, context().counts.resp_requests);
  const bool may_batch = command != nullptr && command->borrowed && !in_multi() && !listener_ &&
                         database_error() == nullptr && !wants_key_misses(broker());
  if (may_batch) {
    Batch batch(*this, *command, requests);
    context().handler.run_batch(caller(token_), epoch_, batch);
    context().counts.resp_requests += batch.served();
    if (batch.served() > 0) return batch.served();
  }
  ++context().counts.resp_requests;
  const bool reads = command != nullptr && command->kind == Kind::kRead, is_first = asked_ == 0;
  round_.on_request(reads);
  run(command, args);
  if (command != nullptr && command->fits(args.size())) {
    begin_timing(*command, args.size() > 1 ? args[1] : ByteView());
  }
  if (may_batch && reads && is_first && asked_ == 1 && sequencing_ == Sequencing::kWithinKind &&
      Batch::are_reads(requests.subspan(1)) && context().handler.batches_cp_reads()) {
    round_.open(next_slot() - 1, context().now);
  }
  return 1;
}

bool RespSession::may_start(const RespCommand* command, const RespArgs& args) {
  // Celery subscribes to the result of each task, and reads only when it needs one. A subscription
  // that waited for the client to take its output would miss the message.
  if (command != nullptr && (command->flags & RespCommand::kSubscribed) != 0 &&
      command->name.ends_with("subscribe") && command->fits(args.size()) && !in_multi() &&
      asked_ == 0 && !blocked_ && !round_.is_open() && !is_far_behind()) {
    return !account().closed();
  }
  if (must_wait(command, args) || yields_to_waiters(command, args)) return false;
  const bool is_probe = args.size() == 1 && is_word(args[0], "ping");
  return is_probe ? account().admit_probe() : account().admit_request();
}

// Up to so many requests as their keys can be fetched from memory together; what follows them.
RespRequest::Found RespSession::read_ahead(ByteView bytes, std::size_t& count) {
  std::array<ByteView, Memtable::kExpectedMax> keys;
  std::size_t named = 0;
  const ClusterVersion active = context().handler.cluster_version();
  const std::size_t total_max = input_limits().ordered_bytes(active);
  const std::size_t argument_max = input_limits().argument_bytes(active);
  RespRequest::Found found = RespRequest::Found::kRequest;
  for (count = 0; count < keys.size(); ++count) {
    if (count == requests_.size()) requests_.emplace_back();
    found = requests_[count].read(bytes, argument_max, total_max);
    if (found != RespRequest::Found::kRequest) break;
    bytes.remove_prefix(requests_[count].size());
    if (requests_[count].args().size() > 1) keys[named++] = requests_[count].args()[1];
  }
  if (named > 1) context().handler.expect(std::span(keys).first(named));
  return found;
}

bool RespSession::must_wait(const RespCommand* command, const RespArgs& args) const {
  if (requests_in_flight() >= kRespPipelineMax) return true;
  if (blocked_ || round_.is_open()) return true;
  if (asked_ == 0 || command == nullptr) return false;
  if (is_blocking(*command) || asked_kind_ == Kind::kSession) return true;
  // A transaction asks nothing before its EXEC.
  if (in_multi() ? command->kind != Kind::kSession : command->name == "multi") return false;
  const Kind kind = in_multi() && command->name == "exec" ? transaction_.kind() : command->kind;
  // One that belongs to the connection may change what the next means, or ask anything.
  if (kind == Kind::kSession) return true;
  if (kind == Kind::kRead && has_cp_write()) return !can_follow_write(*command, args);
  return sequencing_ >= (kind == asked_kind_ ? Sequencing::kNone : Sequencing::kWithinKind);
}

// Such a read cannot wait for room in the output, and many reads are cheaper in batches.
bool RespSession::can_follow_write(const RespCommand& read, const RespArgs& args) const {
  constexpr std::size_t kReadsPerWriteMax = 32;
  if (unpaced_bytes_ >= context().options.buffered_bytes_max / 2 || reads_behind_write_ >= kReadsPerWriteMax || read.plan == nullptr ||
      read.first_key == 0 || !read.fits(args.size())) {
    return false;
  }
  const std::string& prefix = database_prefix(database_);
  return std::ranges::all_of(key_arguments(read, args), [&](ByteView key) {
    return context().handler.orders_reads(prefix.empty() ? key : concat(prefix, key));
  });
}

// In Redis, blocked clients get the elements of a push before any later command runs. A command
// that only adds need not wait for them.
bool RespSession::yields_to_waiters(const RespCommand* command, const RespArgs& args) {
  constexpr Micros kYieldMax = 200 * kMillisecond;  // their pops can lack a quorum
  if (context().wait_queues.expired() || command == nullptr || !command->fits(args.size())) {
    yields_since_.reset();
    return false;
  }
  const std::string_view name = command->name;
  std::vector<ByteView> keys;
  if (name == "exec") {
    for (const Compare& watched : transaction_.watched()) keys.push_back(watched.range.key);
  } else if (in_multi() && asked_ == 0) {
    // A queued command waits only for the earlier commands of its connection.
  } else if (command->first_key > 0 && !is_blocking(*command) && !name.contains("push") &&
             name != "zadd") {
    keys = key_arguments(*command, args);
  } else if (name == "rpoplpush") {
    keys.push_back(args[1]);
  }
  const auto wake_up = [weak = weak_from_this()] {
    if (const auto self = weak.lock()) self->wake();
  };
  // An earlier command of this connection may still be pushing.
  const bool yields = std::ranges::any_of(keys, [&](ByteView key) {
    std::string stored;  // a watched key has its prefix already
    if (database_ != 0 && name != "exec") key = stored.append(database().prefix()).append(key);
    return asked_ > 0 ? has_waiters(context(), key) : is_serving_waiters(context(), key, wake_up);
  });
  if (!yields || asked_ > 0 || context().now - yields_since_.value_or(context().now) > kYieldMax) {
    yields_since_.reset();
    return yields && asked_ > 0;
  }
  if (!yields_since_) yields_since_ = context().now;
  return true;
}

// ---- Answers ------------------------------------------------------------------------------------

std::string RespSession::error_of(const Reply& reply) {
  std::string out(word_of(reply));
  out += ' ';
  out += reply.detail.empty() ? default_sentence(reply.reason) : std::string_view(reply.detail);
  return out;
}

bool RespSession::fails_over(const Reply& failure, std::uint64_t slot) {
  return is_node_failure(failure, context().handler) && fail_over(slot);
}

void RespSession::refuse(Refusal refusal) {
  const Reply reply = refused(std::move(refusal));
  if (!fails_over(reply, next_slot())) reject(error_of(reply));
}

void RespSession::finish(Slot& slot, std::size_t from) {
  slot.ready = true;
  hold_output(slot.said, from);
  update_account();
  wake();
}

void RespSession::update_account() {
  set_needs_reply(!pipe_.empty() && !pipe_.front().ready);
  account().set(MemoryUse::kState, transaction_.memory_bytes() + name_.size() + library_.size() +
                                       library_version_.size() +
                                       (listener_ ? listener_->memory_bytes() : 0));
}

void RespSession::ask(Kind kind, RequestBody body, Say say, Next next) {
  ask(kind, std::move(body), Steps{std::move(say), std::move(next)});
}

void RespSession::ask(Kind kind, RequestBody body, Steps steps, bool standalone) {
  pipe_.emplace_back().steps = std::make_unique<Steps>(std::move(steps));
  pipe_.back().standalone = standalone;
  start(kind, {.body = std::move(body), .request_id = {}, .caller = caller(token_)});
}

void RespSession::count_pending(Kind kind) {
  if (asked_ == 0) unpaced_bytes_ = 0;
  if (asked_++ == 0) sequencing_ = Sequencing::kTotal;
  asked_kind_ = kind;
}

void RespSession::start(Kind kind, Request&& request) {
  Slot& slot = pipe_.back();
  request.follows_write = has_cp_write();
  reads_behind_write_ = kind == Kind::kRead ? reads_behind_write_ + 1 : 0;
  const Kind ordered_as = request.follows_write && kind == Kind::kRead ? Kind::kWrite : kind;
  slot.charge = begin_request(request.body, ordered_as == Kind::kWrite);
  if (slot.steps && slot.steps->bytes > 0) {
    const auto held = static_cast<std::uint32_t>(std::min<std::size_t>(slot.steps->bytes, INT_MAX));
    account().add(MemoryUse::kPending, held);
    slot.charge.bytes += held;
  }
  update_account();
  count_pending(ordered_as);
  if (ordered_as != kind) {
    unpaced_bytes_ += returns_one_value(request.body) ? context().options.request_bytes_max
                                                      : RequestLimits().reply_bytes;
  }
  // A command in pieces gathers its reply outside the budget, so only one runs at a time.
  // Before cluster version 2, a DEL in pieces would also erase the writes that follow it.
  if (slot.steps && slot.steps->next && (kind == Kind::kRead || uses_version_1())) {
    sequencing_ = Sequencing::kNone;
  }
  // Submitted writes run in order, so a pipeline of these would delay other clients for minutes.
  if (kind == Kind::kWrite && combines_collections(request.body)) sequencing_ = Sequencing::kNone;
  send(first_ + pipe_.size() - 1, std::move(request));
}

// In AP mode, WATCH has a comparison too.
bool RespSession::watches_ap_key(const RequestBody& body) const {
  const auto* txn = std::get_if<TxnRequest>(&body);
  return txn != nullptr && !txn->compare.empty() &&
         context().handler.mode_of(txn->compare.front().range.key) == Mode::kAp;
}

void RespSession::send(std::uint64_t number, Request&& request) {
  Slot& slot = pipe_[number - first_];
  slot.writes = is_write(request.body);
  const bool watches = slot.steps && slot.steps->watches && !watches_ap_key(request.body);
  request.consistency = watches ? kLinearizableReads.or_else(consistency_) : consistency_;
  if (epoch_ && names_keys(request.body)) request.epoch = epoch_;
  // An Answer stores a closure of this size without an allocation.
  const Sequencing given = context().handler.handle(
      std::move(request), [weak = weak_from_this(), number](Reply&& reply) {
        if (const auto self = weak.lock()) self->answer(number, reply);
      });
  if (!pipe_[number - first_].ready) sequencing_ = std::max(sequencing_, given);
}

void RespSession::wrote(std::uint64_t slot, Reply&& reply, bool ends_batch) {
  if (reply.mode == Mode::kCp && reply.replicas_have > 0) in_log_at_ = reply.replicas_have;
  if (std::pair(slot, ends_batch) < last_write_at_) return;
  last_write_at_ = {slot, ends_batch};
  reply.body = {};
  last_write_ = std::move(reply);
}

void RespSession::answer(std::uint64_t number, Reply& reply) {
  CAPSTAN_ASSERT(number >= first_ && number - first_ < pipe_.size());
  round_.on_reply(number, reply);
  if (!is_good(reply) && fails_over(reply, number)) return;
  const Slot& slot = pipe_[number - first_];
  const bool writes = slot.writes;
  std::optional<std::string> error;
  if (writes) error = command_error(reply);
  if (const auto* txn = std::get_if<TxnResult>(&reply.body))
    context().resp_stats.count_lookups(*txn);
  const bool continues = slot.steps && slot.steps->next && is_good(reply);
  if (std::optional<RequestBody> more = continues ? slot.steps->next(reply) : std::nullopt) {
    context().later([weak = weak_from_this(), number, more = *std::move(more)]() mutable {
      const auto self = weak.lock();
      if (self == nullptr) return;
      self->send(number,
                 {.body = std::move(more), .request_id = {}, .caller = self->caller(self->token_)});
    });
  } else if (slot.standalone && is_long_reply(reply.body) && is_good(reply)) {
    if (slot.steps && slot.steps->detach) slot.steps->detach(version_, reply);
    write_long_reply(number, std::move(reply.body));
  } else {
    write_reply(number - first_, reply);
  }
  if (error) reply = refused(Reason::kInvalid, *std::move(error));
  if (writes) wrote(number, std::move(reply));
}

void RespSession::write_reply(std::size_t index, Reply& reply) {
  Slot& slot = pipe_[index];
  // Consecutive replies share one buffer, unless a part of it has been sent.
  if (index > (sent_ > 0 ? 1U : 0U) && (slot.standalone || !is_long_reply(reply.body))) {
    Slot& previous = pipe_[index - 1];
    if (previous.ready && previous.said.size() < kJoinedBytes) slot.said.swap(previous.said);
  }
  const std::size_t from = slot.said.size();
  RespWriter out = writer(slot.said);
  --asked_;
  if (!is_good(reply)) {
    const bool watches_ap = reply.reason == Reason::kNotInAp && slot.steps && slot.steps->watches;
    out.error(watches_ap ? std::string(kWatchNeedsCp) : error_of(reply));
  } else if (slot.say_plan) {
    slot.say_plan(out, as_txn(reply.body, single_));
    single_.responses.clear();
  } else {
    slot.steps->say(out, reply);
  }
  slot.say_plan = nullptr;
  slot.steps.reset();
  account().end_request(slot.charge, slot.said.size() - from);
  finish(slot, from);
}

void RespSession::write_long_reply(std::uint64_t number, ReplyBody&& body) {
  const auto deliver = [weak = weak_from_this(), number](std::string&& text) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    Slot& waiting = self->pipe_[number - self->first_];
    waiting.said = std::move(text);
    --self->asked_;
    self->account().end_request(waiting.charge, waiting.said.size());
    self->finish(waiting);
  };
  Slot& slot = pipe_[number - first_];
  auto encode = [deliver, version = version_, stats = &context().resp_stats,
                 say_plan = std::exchange(slot.say_plan, nullptr),
                 steps = std::move(slot.steps)](Reply& result) mutable {
    std::string text;
    text.reserve(result_bytes(result.body) / 8 * 9);  // growth would copy the text in one step
    RespWriter out(text, version, stats);
    TxnResult single;
    say_plan ? say_plan(out, as_txn(result.body, single)) : steps->say(out, result);
    return [deliver, text = std::move(text)](Reply&) mutable { deliver(std::move(text)); };
  };
  Reply reply;
  reply.body = std::move(body);
  encode_in_slices(std::move(reply), std::move(encode));
}

void RespSession::produce(std::string& out, std::size_t room) {
  advance_blocked();
  if (round_.confirmed_at()) resume_input();  // all replies of the round leave in one write
  const std::size_t end = out.size() + room;
  do {
    give(out, end);
  } while (out.size() < end && hear());
  update_account();
  resume_input();
}

void RespSession::resume_input() {
  if (!held_up_ || round_.is_open()) return;
  unread_.erase(0, read(unread_));
  hold(unread_.size());
}

// What is ready, in order.
void RespSession::give(std::string& out, std::size_t end) {
  while (out.size() < end && !pipe_.empty() && pipe_.front().ready && first_ < end_slot_) {
    if (std::string& said = pipe_.front().said; !said.empty()) {
      const ByteView rest = ByteView(said).substr(sent_, end - out.size());
      out += rest;
      unread_ticks_ = 0;
      sent_ += rest.size();
      if (sent_ < said.size()) return;
      release_output(std::exchange(sent_, 0));
      context().reply_buffers.give(std::move(said));
    }
    joined_commands_ -= pipe_.front().commands - 1;
    pipe_.pop_front();
    ++first_;
  }
  timings_.end_before(first_, context().now);
}

void RespSession::shut() {
  deaf_ = true;
  held_up_ = false;
  unread_.clear();
  hold(0);
  wake();
}

// ---- Blocking pops ------------------------------------------------------------------------------

void RespSession::block(PopCommand command) {
  if (command.keys.size() > kBlockedKeysMax) {
    return say_error("ERR refused: a blocking command can wait for at most " +
                     std::to_string(kBlockedKeysMax) + " keys");
  }
  std::optional<PlanError> error;
  if (command.destination() != nullptr) error = database().translate(command.after_keys.front());
  for (std::string& key : command.keys) {
    if (!error) error = database().translate(key);
  }
  if (error) return say_error(error->text);
  if (const Micros after = context().options.redis_redelivery) command.enable_redelivery(after);
  blocked_slot_ = first_ + pipe_.size();
  // The charge also tells the memory budget that the client waits for the node and is not stalled.
  pipe_.emplace_back().charge = begin_request(command.request(), true);
  update_account();
  blocked_ = std::make_unique<BlockedPop>(context(), std::move(command), caller(token_),
                                          [this] { wake(); });
  advance_blocked();
}

void RespSession::advance_blocked() {
  if (!blocked_ || account().closed()) return;
  if ((deaf_ || input_ended_) && blocked_->is_waiting()) {
    if (deaf_) return abandon_blocked("UNBLOCKED the node is closing this connection");
    // ioredis half-closes in order to disconnect, and BullMQ would report the reply as an error.
    if (!library_.starts_with("ioredis")) {
      return abandon_blocked("UNBLOCKED the client closed its connection");
    }
    close_before(blocked_slot_);
    return blocked_.reset();
  }
  const auto is_cp = [this] {
    return context().handler.mode_of(blocked_->command().keys.front()) == Mode::kCp;
  };
  if (pop_deadline_ && (context().now >= *pop_deadline_ || context().handler.has_lost_quorum())) {
    fail_over(blocked_slot_);
    return blocked_.reset();
  }
  if (blocked_->is_waiting() && context().handler.has_lost_quorum() && is_cp()) {
    return abandon_blocked("CLUSTERDOWN this node has no quorum");
  }
  if (blocked_->has_timed_out(context().now)) {
    const std::string error = blocked_->obstacle();
    if (!error.empty() && fail_over(blocked_slot_)) return blocked_.reset();
    return unblock([&](RespWriter& out) { error.empty() ? out.null_array() : out.error(error); });
  }
  std::optional<TxnRequest> next = blocked_->next_request();
  if (!next) return;
  Request request;
  request.body = *std::move(next);
  request.epoch = epoch_;
  request.caller = caller(token_);
  request.consistency = consistency_;
  const bool writes = is_write(request.body);
  Answer deliver = [weak = weak_from_this(), writes](Reply&& reply) {
    const auto self = std::static_pointer_cast<RespSession>(weak.lock());
    if (self == nullptr) return;
    BlockedPop& pop = *self->blocked_;
    // A node that rejoins the majority sees new elements before it accepts writes.
    const bool lacks_quorum =
        reply.outcome == Outcome::kFailed &&
        (reply.reason == Reason::kNoQuorum || reply.reason == Reason::kNoLeader ||
         reply.reason == Reason::kNotLeader || reply.reason == Reason::kLeaderLost);
    if (lacks_quorum && pop.retry_later(error_of(reply))) return;
    if (!is_good(reply)) {
      if (self->fails_over(reply, self->blocked_slot_)) return self->blocked_.reset();
      self->unblock([&](RespWriter& out) { out.error(error_of(reply)); });
    } else if (auto result = pop.on_result(std::get<TxnResult>(std::move(reply.body)))) {
      if (pop.command().redelivers()) {
        self->deliveries_.add(self->blocked_slot_, *result, self->caller(self->token_));
      }
      self->database().translate(pop.command().before_keys.front(), *result);
      self->unblock_with(*std::move(result));
    } else {
      return self->wake();
    }
    if (writes) self->wrote(self->blocked_slot_, std::move(reply));
  };
  if (fails_over_ && writes && blocked_->command().removes() && is_cp()) {
    request.timeout = kUntilDecided;
    constexpr Micros kPopTimeout = 5 * kSecond;
    pop_deadline_ = context().now + kPopTimeout;
    deliver = returning_elements(std::move(deliver));
  }
  context().handler.handle(std::move(request), std::move(deliver));
}

Answer RespSession::returning_elements(Answer deliver) {
  auto& shared = context().pop_returns;
  if (!shared) shared = std::make_shared<PopReturns>(context().handler);
  return [weak = weak_from_this(), returns = shared, pop = blocked_->command(),
          client = caller(token_), deliver = std::move(deliver)](Reply&& reply) mutable {
    if (const auto self = weak.lock(); self && self->blocked_slot_ < self->end_slot_) {
      self->pop_deadline_.reset();
      return deliver(std::move(reply));
    }
    const auto* txn = std::get_if<TxnResult>(&reply.body);
    if (!is_good(reply) || txn == nullptr) return;
    if (auto push = pop.undo(std::get<DataResult>(txn->responses.back().result))) {
      returns->add(*std::move(push), std::move(client));
    }
  };
}

void RespSession::abandon_blocked(std::string_view error) {
  deaf_ = true;
  held_up_ = false;
  if (!input_ended_ && fail_over(blocked_slot_)) return blocked_.reset();
  unblock([&](RespWriter& out) { out.error(std::string(error) + ". Nothing was popped"); });
}

void RespSession::unblock_with(DataResult&& result) {
  ReplyBody body;
  auto& responses = body.emplace<TxnResult>().responses;
  const DataResult& popped = responses.emplace_back().result.emplace<DataResult>(std::move(result));
  if (!is_long_reply(body)) {
    return unblock([&](RespWriter& out) { blocked_->command().write_reply(out, popped); });
  }
  Slot& slot = pipe_[blocked_slot_ - first_];
  slot.say_plan = [command = blocked_->command()](RespWriter& out, TxnResult& txn) {
    command.write_reply(out, std::get<DataResult>(txn.responses.front().result));
  };
  blocked_.reset();
  count_pending(Kind::kSession);
  write_long_reply(blocked_slot_, std::move(body));
}

void RespSession::unblock(const std::function<void(RespWriter&)>& write) {
  Slot& slot = pipe_[blocked_slot_ - first_];
  RespWriter out = writer(slot.said);
  write(out);
  blocked_.reset();
  account().end_request(slot.charge, slot.said.size());
  finish(slot);
}

std::shared_ptr<Session> make_resp_session(DoorContext& context, std::function<void()> wake) {
  auto session = std::make_shared<RespSession>(context, std::move(wake));
  session->account().set_output_window(kRespWaitingBytes);
  return session;
}

}  // namespace capstan::net
