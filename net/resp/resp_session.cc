#include "net/resp/resp_session.h"

#include <algorithm>
#include <chrono>
#include <string_view>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "net/resp/resp_about.h"
#include "net/resp/resp_absent.h"
#include "net/resp/resp_flush.h"
#include "net/resp/resp_scan.h"
#include "net/resp/resp_server.h"
#include "net/service/reply_text.h"

namespace capstan::net {
namespace {

// In version 2 of the protocol, where a client could not tell answers from messages.
bool may_follow_subscribe(std::string_view name) {
  return name.ends_with("subscribe") || name == "ping" || name == "quit" || name == "reset";
}

bool uses_database(const RespCommand& command) {
  const std::string_view name = command.name;
  return command.plan != nullptr || command.first_key != 0 || is_blocking(command) ||
         name.starts_with("flush") || name == "scan" || name == "dbsize" || name == "watch";
}

// A plan that asks the node nothing.
RespPlan local_plan(std::move_only_function<void(RespWriter&)> reply) {
  return {{}, [reply = std::move(reply)](RespWriter& out, TxnResult&) mutable { reply(out); }};
}

// `subscribed`: the reply has the form of a message.
void reply_to_ping(RespWriter& out, const std::vector<std::string>& args, bool subscribed) {
  if (args.size() > 2) return out.error("ERR wrong number of arguments for 'ping' command");
  if (subscribed) {
    out.array(2);
    out.bulk("pong");
    return out.bulk(args.size() == 2 ? args[1] : "");
  }
  args.size() == 2 ? out.bulk(args[1]) : out.simple("PONG");
}

void reply_with_time(RespWriter& out) {
  using std::chrono::microseconds, std::chrono::system_clock;
  const auto now = std::chrono::duration_cast<microseconds>(system_clock::now().time_since_epoch());
  out.array(2);
  out.bulk(std::to_string(now.count() / kSecond));
  out.bulk(std::to_string(now.count() % kSecond));
}

}  // namespace

// ---- Commands -----------------------------------------------------------------------------------

void RespSession::run(const RespCommand* found, const RespArgs& args) {
  if (found == nullptr) {
    spoilt_ = multi_;
    if (const std::string_view why = why_absent(args[0]); !why.empty()) {
      return say_error(std::string(why));
    }
    std::string text = "ERR unknown command '" + std::string(args[0].substr(0, 128)) +
                       "', with args beginning with: ";
    for (const ByteView arg : std::span(args).subspan(1)) {
      if (text.size() > 256) break;
      text += '\'' + std::string(arg.substr(0, 128)) + "' ";
    }
    return say_error(std::move(text));
  }
  if (!found->fits(args.size())) {
    spoilt_ = multi_;
    return say_error("ERR wrong number of arguments for '" + std::string(found->name) +
                     "' command");
  }
  if (listener_ && version_ == 2 && !may_follow_subscribe(found->name)) {
    return say_error("ERR Can't execute '" + std::string(found->name) +
                     "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
                     "in this context");
  }
  if (other_database_ && uses_database(*found)) {
    spoilt_ = multi_;
    return say_error(
        "ERR refused: the last SELECT named a database that does not exist. Not applied. Only "
        "database 0 exists; send SELECT 0");
  }
  if (!multi_ && is_blocking(*found)) {
    auto pop = parse_pop(args);
    return pop ? block(*std::move(pop)) : say_error(std::move(pop.error()));
  }
  if (found->plan != nullptr) {
    auto plan = plan_of(*found, args);
    if (multi_) {
      // As in Redis, a bad argument fails only its own command, when the transaction runs.
      if (plan) return queue(*std::move(plan), found->kind, args);
      // An unknown subcommand, or one with the wrong arity, aborts it instead.
      if (plan.error().starts_with("ERR unknown subcommand") ||
          plan.error().starts_with("ERR wrong number of arguments for '" +
                                   std::string(found->name) + '|')) {
        spoilt_ = true;
        return say_error(std::move(plan.error()));
      }
      return queue(local_plan([text = plan.error()](RespWriter& out) { out.error(text); }),
                   Kind::kRead, args);
    }
    if (!plan) return say_error(std::move(plan.error()));
    return run_plan(std::move(*plan), found->kind);
  }
  const std::string_view name = found->name;
  if (run_local(name, args)) return;
  if (name == "exec") return exec();
  if (name == "discard") {
    if (!multi_) return say_error("ERR DISCARD without MULTI");
    end_multi();
    return say_ok();
  }
  if (name == "quit") {
    deaf_ = true;
    return say_ok();
  }
  if (name == "reset") {
    end_multi();
    listener_.reset();
    token_.clear();
    name_.clear();
    epoch_ = {};
    other_database_ = false;
    version_ = 2;
    return say([](RespWriter& out) { out.simple("RESET"); });
  }
  if (multi_ && name == "multi") return say_error("ERR MULTI calls can not be nested");
  if (multi_ && name == "watch") return say_error("ERR WATCH inside MULTI is not allowed");
  if (multi_) {
    spoilt_ = true;
    return say_error("ERR " + std::string(args[0]) + " is not allowed in a transaction");
  }
  if (name == "multi") {
    multi_ = true;
    queued_writes_ = false;
    return say_ok();
  }
  if (name == "auth") {
    if (args.size() > 3) return say_error("ERR syntax error");
    return auth(args.size() == 3 ? std::string(args[1]) : "default", std::string(args.back()),
                [](RespWriter& out, Reply&) { out.simple("OK"); });
  }
  if (name == "hello") return hello(args);
  if (name == "client") return client(args);
  if (name == "command") return say([&](RespWriter& out) { say_commands(out, args); });
  if (name == "config") return say([&](RespWriter& out) { say_config(out, args); });
  if (name == "slowlog") return say([&](RespWriter& out) { say_slowlog(out, args); });
  if (name == "latency") return say([&](RespWriter& out) { say_latency(out, args); });
  if (name.starts_with("flush")) {
    if (!is_valid_flush(args)) return say_error("ERR syntax error");
    return ask(
        Kind::kSession, FlushSteps::first(), [](RespWriter& out, Reply&) { out.simple("OK"); },
        FlushSteps());
  }
  if (name == "capstan") return capstan(args);
  if (name.ends_with("scan")) {
    return question(ask_to_scan(args, name == "scan" ? '\0' : name[0], context().resp_cursors),
                    Kind::kRead);
  }
  if (name.ends_with("subscribe")) return listen(args, !name.contains("un"));
  if (name == "publish") {
    return say_error(
        "ERR refused: PUBLISH is not supported, because subscribers on unreachable nodes would "
        "miss the message. Not sent. SET a key to notify subscribers of __keyspace@0__:KEY");
  }
  if (name == "watch") return watch(args);
  if (name == "wait") return question(ask_to_wait(args, in_log_at_));
  if (name == "dbsize") {
    return ask(Kind::kRead, StatusRequest{.needs_login = true}, [](RespWriter& out, Reply& reply) {
      out.number(static_cast<std::int64_t>(status_in(reply.body)->keys));
    });
  }
  CAPSTAN_ASSERT(name == "info");
  ask(Kind::kRead, StatusRequest{.needs_login = true},
      [this, sections = std::vector<std::string>(args.begin() + 1, args.end())](RespWriter& out,
                                                                                Reply& reply) {
        say_info(out, sections, *status_in(reply.body), context());
      });
}

bool RespSession::run_local(std::string_view name, const RespArgs& args) {
  std::move_only_function<void(RespWriter&)> reply;
  if (name == "ping") {
    reply = [own = std::vector<std::string>(args.begin(), args.end()),
             subscribed = listener_ && version_ == 2](RespWriter& out) {
      reply_to_ping(out, own, subscribed);
    };
  } else if (name == "echo") {
    reply = [text = std::string(args[1])](RespWriter& out) { out.bulk(text); };
  } else if (name == "time") {
    reply = reply_with_time;
  } else if (name == "select" && args[1] != "0") {
    // The commands that follow in a transaction must not run in the wrong database.
    spoilt_ = multi_;
    other_database_ |= resp_number(args[1]).value_or(0) > 0;
    say_error("ERR DB index is out of range: only database 0 exists");
    return true;
  } else if (name == "select" || name == "unwatch") {
    if (name == "unwatch" && !multi_) end_multi();
    if (name == "select" && !multi_) other_database_ = false;
    reply = [](RespWriter& out) { out.simple("OK"); };
  } else {
    return false;
  }
  multi_ ? queue(local_plan(std::move(reply)), Kind::kRead, args) : say(std::move(reply));
  return true;
}

std::expected<RespPlan, std::string> RespSession::plan_of(const RespCommand& command,
                                                          const RespArgs& args) const {
  return command.version_1_plan != nullptr && uses_version_1() ? command.version_1_plan(args)
                                                               : command.plan(args);
}

void RespSession::run_plan(RespPlan&& plan, Kind kind) {
  Slot& slot = pipe_.emplace_back();
  slot.say_plan = std::move(plan.say);
  if (plan.pieces) {
    plan.ask = std::move(plan.pieces->first);
    slot.steps = std::make_unique<Steps>();
    slot.steps->next = [pieces = std::move(plan.pieces->next)](
                           Reply& reply) mutable -> std::optional<RequestBody> {
      std::optional<TxnRequest> more = pieces(std::get<TxnResult>(reply.body));
      if (!more) return std::nullopt;
      more->in_order = true;
      return RequestBody(*std::move(more));
    };
  }
  plan.ask.in_order = true;
  start(kind, {.body = body_of(std::move(plan.ask)), .request_id = {}, .caller = caller(token_)});
}

// ---- Transactions -------------------------------------------------------------------------------

void RespSession::queue(RespPlan plan, Kind kind, const RespArgs& args) {
  for (const ByteView arg : args) queued_bytes_ += arg.size();
  if (queued_.size() == kTxnOpsMaxInOrder || queued_bytes_ > context().options.request_bytes_max) {
    spoilt_ = true;
    queued_.clear();
    return say_error("ERR the transaction is too large: at most " +
                     std::to_string(kTxnOpsMaxInOrder) + " commands and " +
                     std::to_string(context().options.request_bytes_max) + " bytes");
  }
  queued_writes_ |= kind == Kind::kWrite;
  transaction_memory_ += sizeof(RespPlan) + structure_bytes(plan.ask);
  queued_.push_back(std::move(plan));
  say([](RespWriter& out) { out.simple("QUEUED"); });
}

// All in one revision, or nothing; each command as a transaction within, where it is more than one
// operation.
void RespSession::exec() {
  if (!multi_) return say_error("ERR EXEC without MULTI");
  std::vector<RespPlan> plans = std::move(queued_);
  TxnRequest all;
  all.in_order = true;
  all.compare = std::move(watched_);
  const bool spoilt = spoilt_, unguarded = failed_watches_ > 0;
  end_multi();
  if (spoilt) return say_error("EXECABORT Transaction discarded because of previous errors.");
  if (unguarded) {
    return say_error(
        "EXECABORT refused: an earlier WATCH failed, so the transaction was discarded. Not "
        "applied");
  }
  if (plans.empty() && all.compare.empty()) return say([](RespWriter& out) { out.array(0); });
  std::vector<bool> nested;
  for (RespPlan& plan : plans) {
    plan.ask.in_order = true;
    nested.push_back(!plan.ask.compare.empty() || plan.ask.success.size() != 1);
    all.success.push_back(nested.back() ? RequestOp{std::move(plan.ask)}
                                        : std::move(plan.ask.success.front()));
  }
  ask(queued_writes_ ? Kind::kWrite : Kind::kRead, std::move(all),
      [plans = std::move(plans), nested](RespWriter& out, Reply& reply) mutable {
        auto& txn = std::get<TxnResult>(reply.body);
        if (!txn.succeeded) return out.null_array();
        out.array(plans.size());
        for (std::size_t i = 0; i < plans.size(); ++i) {
          TxnResult one;
          if (nested[i]) {
            one = std::move(std::get<TxnResult>(txn.responses.at(i).result));
          } else {
            one = {true, {std::move(txn.responses.at(i))}};
          }
          plans[i].say(out, one);
        }
      });
}

void RespSession::watch(const RespArgs& args) {
  ++failed_watches_;  // until it has succeeded
  if (watched_.size() + args.size() > kTxnOpsMaxInOrder) {
    return say_error("ERR too many watched keys for one transaction");
  }
  TxnRequest all;
  all.in_order = true;
  std::vector<std::string> keys;
  for (const ByteView key : std::span(args).subspan(1)) {
    keys.emplace_back(key);
    RangeRequest range;
    range.range.key = key;
    range.keys_only = true;
    all.success.push_back({std::move(range)});
  }
  ask(Kind::kSession, std::move(all),
      [this, keys = std::move(keys)](RespWriter& out, Reply& reply) {
        if (reply.mode == Mode::kAp) {
          return out.error(
              "ERR refused: WATCH requires CP mode. In AP mode another replica could accept a "
              "conflicting write concurrently. MULTI without WATCH is supported");
        }
        --failed_watches_;
        const auto& txn = std::get<TxnResult>(reply.body);
        for (std::size_t i = 0; i < keys.size(); ++i) {
          transaction_memory_ += sizeof(Compare) + keys[i].size();
          Compare& unchanged = watched_.emplace_back();
          unchanged.range.key = keys[i];
          if (uses_version_1()) {
            const auto& kvs = std::get<RangeResult>(txn.responses.at(i).result).kvs;
            unchanged.target = CompareTarget::kMod;
            unchanged.number =
                kvs.empty() ? 0 : static_cast<std::int64_t>(kvs[0].mod_revision.value);
          } else {
            unchanged.target = CompareTarget::kLastChange;
            unchanged.result = CompareResult::kLess;
            unchanged.number = static_cast<std::int64_t>(reply.header.revision.value) + 1;
          }
        }
        out.simple("OK");
      });
}

// ---- Of the connection --------------------------------------------------------------------------

void RespSession::client(const RespArgs& args) {
  if (is_word(args[1], "setname") && args.size() == 3) {
    if (std::ranges::any_of(args[2], [](char c) { return c < '!' || c > '~'; })) {
      return say_error("ERR Client names cannot contain spaces, newlines or special characters.");
    }
    name_ = args[2].substr(0, 256);
    return say_ok();
  }
  if (is_word(args[1], "getname"))
    return say([&](RespWriter& out) {
      if (name_.empty()) return out.null();
      out.bulk(name_);
    });
  if (is_word(args[1], "setinfo")) return say_ok();  // a library tells its name and version
  if (is_word(args[1], "id")) return say([this](RespWriter& out) { out.number(id_); });
  say_error("ERR CLIENT supports only SETNAME, GETNAME, SETINFO and ID");
}

void RespSession::question(std::expected<RespQuestion, std::string> asked, Kind kind) {
  if (!asked) return say_error(std::move(asked.error()));
  ask(kind, std::move(asked->body), std::move(asked->say));
}

// [P]SUBSCRIBE, [P]UNSUBSCRIBE
void RespSession::listen(const RespArgs& args, bool begins) {
  if (begins && !listener_) {
    WatchOptions options;
    options.key_events = true;
    options.caller = caller(token_);
    options.ready = [weak = weak_from_this()] {
      if (const auto self = std::static_pointer_cast<RespSession>(weak.lock())) self->wake();
    };
    listener_.emplace(context().handler.watch(std::move(options)));
  }
  say([&](RespWriter& out) {
    if (!listener_) return RespListener::say_nothing_left(args, out);
    if (!begins) return listener_->unsubscribe(args, out);
    if (const auto no = listener_->subscribe(args, out)) out.error(*no);
  });
  if (listener_ && listener_->empty()) listener_.reset();
}

// Puts what it has subscribed to behind the answers that are there, unless many wait. Was there
// anything?
bool RespSession::hear() {
  if (!listener_ || deaf_ || input_ended_ || output_bytes() >= kRespHeardBytes) return false;
  if (!account().admit_output()) return false;
  std::string said;
  RespWriter out(said, version_);
  const std::optional<std::string> end = listener_->tell(out, said, kRespHeardBytes);
  if (end) {
    out.error(*end);
    listener_.reset();
    deaf_ = true;
  }
  if (said.empty()) return false;
  Slot& slot = pipe_.emplace_back();
  slot.said = std::move(said);
  finish(slot);
  return true;
}

// CAPSTAN ...: what Redis's requests and replies have no place for.
void RespSession::capstan(const RespArgs& args) {
  if (is_word(args[1], "explain")) return question(ask_to_explain(args));
  if (is_word(args[1], "keyspace")) return question(ask_for_keyspace(args));
  if (is_word(args[1], "epoch")) {
    const std::optional<Epoch> epoch = args.size() == 3 ? epoch_of(args[2]) : std::nullopt;
    if (!epoch)
      return say_error(
          "ERR CAPSTAN EPOCH requires an epoch from CAPSTAN KEYSPACE key, or 0 for any epoch");
    epoch_ = *epoch;
    return say_ok();
  }
  if (!is_word(args[1], "outcome")) return question(ask_of_session(args));
  const ReplyText text(last_write_, true, context().handler);
  say([&](RespWriter& out) {
    out.map(6);
    for (const auto& [name, value] :
         {std::pair<std::string_view, std::string_view>{"outcome", to_text(last_write_.outcome)},
          {"write_id", text.write_id},
          {"replicas", text.replicas.view()},
          {"detail", last_write_.detail},
          {"mode", last_write_.epoch ? to_text(last_write_.mode) : ""},
          {"epoch", text.epoch.view()}}) {
      out.bulk(name);
      out.bulk(value);
    }
  });
}

void RespSession::auth(std::string user, std::string password, Say then) {
  token_.clear();
  ask(Kind::kSession, AuthenticateRequest{std::move(user), std::move(password)},
      [this, then = std::move(then)](RespWriter& out, Reply& reply) mutable {
        token_ = std::move(std::get<AuthenticateResult>(reply.body).token);
        then(out, reply);
      });
}

// HELLO [version [AUTH user password] [SETNAME name]]
void RespSession::hello(const RespArgs& args) {
  std::optional<std::pair<std::string, std::string>> login;
  if (args.size() > 1 && args[1] != "2" && args[1] != "3") {
    return say_error("NOPROTO unsupported protocol version");
  }
  for (std::size_t i = 2; i < args.size();) {
    if (is_word(args[i], "auth") && i + 2 < args.size()) {
      login.emplace(args[i + 1], args[i + 2]);
      i += 3;
    } else if (is_word(args[i], "setname") && i + 1 < args.size()) {
      name_ = args[i + 1].substr(0, 256);
      i += 2;
    } else {
      return say_error("ERR Syntax error in HELLO option '" + std::string(args[i]) + "'");
    }
  }
  if (args.size() > 1) version_ = args[1] == "3" ? 3 : 2;
  if (!login) return say([this](RespWriter& out) { say_hello(out, id_); });
  auth(std::move(login->first), std::move(login->second),
       [this](RespWriter& out, Reply&) { say_hello(out, id_); });
}

}  // namespace capstan::net
