#include "net/resp/resp_session.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <string_view>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "datatypes/script_call.h"
#include "engine/auth.h"
#include "engine/watch_token.h"
#include "net/resp/resp_about.h"
#include "net/resp/resp_absent.h"
#include "net/resp/resp_flush.h"
#include "net/resp/resp_info.h"
#include "net/resp/resp_scan.h"
#include "net/resp/resp_server.h"
#include "net/service/reply_text.h"

namespace capstan::net {
namespace {

// A row whose handler calls `kMember` with the command's arguments and `kExtra`.
template <auto kMember, auto... kExtra>
constexpr RespCommand connection_command(std::string_view name, int arity, int flags = 0,
                                         int last_key = 0) {
  const int first_key = last_key != 0 ? 1 : 0;
  const auto handler = [](RespSession& session, const RespArgs& args) {
    (session.*kMember)(args, kExtra...);
  };
  return {.name = name,
          .arity = arity,
          .kind = RespCommand::Kind::kSession,
          .first_key = first_key,
          .last_key = last_key,
          .key_step = first_key,
          .handler = handler,
          .flags = flags};
}

// A script has a handler, but is pipelined like a command with a plan.
template <auto kMember, bool kByDigest, RespCommand::Kind kKind>
constexpr RespCommand script_command(std::string_view name) {
  RespCommand row = connection_command<kMember, kByDigest, kKind>(
      name, -3, RespCommand::kInMulti | RespCommand::kDatabase);
  row.kind = kKind;
  row.effect = kByDigest ? RespCommand::Effect::kRunsDigest : RespCommand::Effect::kRunsSource;
  return row;
}

constexpr RespCommand with(RespCommand::Effect effect, RespCommand row) {
  row.effect = effect;
  return row;
}

std::string unknown_command(const RespArgs& args) {
  if (const std::string_view why = why_absent(args[0]); !why.empty()) return std::string(why);
  std::string text = "ERR unknown command '" + std::string(args[0].substr(0, 128)) +
                     "', with args beginning with: ";
  for (const ByteView arg : std::span(args).subspan(1)) {
    if (text.size() > 256) break;
    text += '\'' + std::string(arg.substr(0, 128)) + "' ";
  }
  return text;
}

// A plan that asks the node nothing.
RespPlan local_plan(std::move_only_function<void(RespWriter&)> reply) {
  return {{}, [reply = std::move(reply)](RespWriter& out, TxnResult&) mutable { reply(out); }};
}

// After a MULTI that was refused for lack of a login, these commands run as usual.
bool ends_refused_transaction(const RespCommand& command) {
  constexpr std::array kNames{"auth", "discard", "exec", "hello", "multi", "quit", "reset"};
  return std::ranges::count(kNames, command.name) > 0;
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

std::span<const RespCommand> RespSession::connection_commands() {
  using enum RespCommand::Flag;
  using enum RespCommand::Effect;
  static constexpr std::array kCommands{
      with(kSetsConnection, connection_command<&RespSession::log_in>("auth", -2)),
      with(kMaySetConnection,
           connection_command<&RespSession::capstan>("capstan", -2, kAboutLastWrite)),
      with(kMaySetConnection, connection_command<&RespSession::client>("client", -2, kInMulti)),
      connection_command<&RespSession::describe, say_commands>("command", -1, kInMulti),
      with(kMaySetNode, connection_command<&RespSession::config>("config", -2, kInMulti)),
      connection_command<&RespSession::dbsize>("dbsize", 1, kInMulti | kDatabase),
      with(kEndsTransaction, connection_command<&RespSession::discard>("discard", 1, kInMulti)),
      connection_command<&RespSession::echo>("echo", 2, kInMulti),
      script_command<&RespSession::eval, false, Kind::kWrite>("eval"),
      script_command<&RespSession::eval, false, Kind::kRead>("eval_ro"),
      script_command<&RespSession::eval, true, Kind::kWrite>("evalsha"),
      script_command<&RespSession::eval, true, Kind::kRead>("evalsha_ro"),
      with(kEndsTransaction, connection_command<&RespSession::exec>("exec", 1, kInMulti)),
      with(kFlushes, connection_command<&RespSession::flush, true>("flushall", -1, kDatabase)),
      with(kFlushes, connection_command<&RespSession::flush, false>("flushdb", -1, kDatabase)),
      with(kSetsConnection, connection_command<&RespSession::hello>("hello", -1)),
      with(kUsesCursor,
           connection_command<&RespSession::scan, 'h'>("hscan", -3, kInMulti | kDatabase, 1)),
      connection_command<&RespSession::info>("info", -1, kInMulti),
      connection_command<&RespSession::describe, say_latency>("latency", -2, kInMulti),
      with(kBeginsTransaction, connection_command<&RespSession::multi>("multi", 1, kInMulti)),
      connection_command<&RespSession::ping>("ping", -1, kInMulti | kSubscribed),
      with(kSubscribes,
           connection_command<&RespSession::listen, true>("psubscribe", -2, kSubscribed)),
      connection_command<&RespSession::publish>("publish", 3, kInMulti | kPublishes),
      connection_command<&RespSession::describe_channels>("pubsub", -2, kInMulti),
      with(kSubscribes,
           connection_command<&RespSession::listen, false>("punsubscribe", -1, kSubscribed)),
      connection_command<&RespSession::quit>("quit", -1, kInMulti | kSubscribed),
      with(kResets, connection_command<&RespSession::reset>("reset", 1, kInMulti | kSubscribed)),
      connection_command<&RespSession::role>("role", 1, kInMulti),
      with(kUsesCursor,
           connection_command<&RespSession::scan, '\0'>("scan", -2, kInMulti | kDatabase)),
      with(kMaySetNode, connection_command<&RespSession::script>("script", -2, kInMulti)),
      with(kSetsConnection, connection_command<&RespSession::select>("select", 2, kInMulti)),
      connection_command<&RespSession::sentinel>("sentinel", -2),
      connection_command<&RespSession::describe, say_slowlog>("slowlog", -2, kInMulti),
      connection_command<&RespSession::publish>("spublish", 3, kInMulti | kPublishes | kSharded),
      with(kUsesCursor,
           connection_command<&RespSession::scan, 's'>("sscan", -3, kInMulti | kDatabase, 1)),
      with(kSubscribes,
           connection_command<&RespSession::listen, true>("ssubscribe", -2, kSubscribed | kSharded)),
      with(kSubscribes,
           connection_command<&RespSession::listen, true>("subscribe", -2, kSubscribed)),
      with(kSubscribes,
           connection_command<&RespSession::listen, false>("sunsubscribe", -1, kSubscribed | kSharded)),
      connection_command<&RespSession::time>("time", 1, kInMulti),
      with(kSubscribes,
           connection_command<&RespSession::listen, false>("unsubscribe", -1, kSubscribed)),
      with(kUnwatches, connection_command<&RespSession::unwatch>("unwatch", 1, kInMulti)),
      connection_command<&RespSession::wait>("wait", 3, kAboutLastWrite),
      with(kWatches,
           connection_command<&RespSession::watch>("watch", -2, kInMulti | kDatabase, -1)),
      with(kUsesCursor,
           connection_command<&RespSession::scan, 'z'>("zscan", -3, kInMulti | kDatabase, 1)),
  };
  return kCommands;
}

void RespSession::run(const RespCommand* found, const RespArgs& args) {
  if (found == nullptr) return reject(unknown_command(args));
  if (!found->fits(args.size())) {
    return reject("ERR wrong number of arguments for '" + std::string(found->name) + "' command");
  }
  // A RESP2 client could not tell other replies from messages.
  if (listener_ && version_ == 2 && (found->flags & RespCommand::kSubscribed) == 0) {
    return say_error("ERR Can't execute '" + std::string(found->name) +
                     "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed "
                     "in this context");
  }
  if (transaction_.is_refused()) {
    if (!ends_refused_transaction(*found)) {
      return say_error("NOAUTH the MULTI before this command had no login. Send AUTH");
    }
    transaction_ = {};
  }
  if (found->plan != nullptr || (found->flags & RespCommand::kDatabase) != 0) {
    if (const char* error = database_error()) return reject(error);
  }
  if (found->plan != nullptr) return run_with_plan(*found, args);
  if (in_multi() && (found->flags & RespCommand::kInMulti) == 0) {
    return reject("ERR " + std::string(args[0]) + " is not allowed in a transaction");
  }
  CAPSTAN_ASSERT(found->handler != nullptr);
  found->handler(*this, args);
}

// SELECT itself does not need the cluster version, because clients do not repeat it.
const char* RespSession::database_error() const {
  if (select_failed_) {
    return "ERR refused: the last SELECT named a database that does not exist. Not applied. Send "
           "SELECT with a number from 0 to 15";
  }
  if (selected() == 0 || database().number()) return nullptr;
  return "ERR refused: numbered databases require cluster version 4, which becomes active when a "
         "new cluster has formed, or when all members are upgraded. Not applied";
}

std::optional<PlanError> RespSession::place_script(RespPlan& plan) const {
  if (auto error = database().translate(plan.ask)) return error;
  auto& script = std::get<DataRequest>(plan.ask.success.front().op);
  if (selected() == 0 || !declared_keys(script).empty()) return std::nullopt;
  // The prefix routes the script to the keyspace of its database, if the caller may declare it.
  script.args.push_back(database().prefix());
  if (!is_permitted(plan.ask)) script.args.pop_back();
  return std::nullopt;
}

void RespSession::run_with_plan(const RespCommand& command, const RespArgs& args) {
  if (!in_multi() && is_blocking(command)) {
    auto pop = parse_pop(args);
    if (!pop) return say_error(std::move(pop.error()));
    if (pop->waits) return block(*std::move(pop));
  }
  auto plan = plan_of(command, args);
  if (plan) {
    const bool standalone = command.kind != Kind::kRead || !wants_key_misses(broker());
    if (!standalone) report_key_misses(*plan, [this](ByteView key) { publish_key_miss(key); });
    if (!in_multi()) return run_plan(std::move(*plan), command.kind, standalone);
    return queue(*std::move(plan), command.kind, args, standalone);
  }
  // As in Redis, an unknown subcommand or one with the wrong arity aborts a transaction.
  if (subcommand_error(args)) return reject(plan.error().message());
  fail(args, plan.error());
}

void RespSession::run_local(const RespArgs& args, std::move_only_function<void(RespWriter&)> reply,
                            std::size_t text_bytes) {
  if (!in_multi()) return say(std::move(reply));
  transaction_.reserve_reply(kShortReplyBytes + text_bytes);
  queue(local_plan(std::move(reply)), Kind::kRead, args);
}

std::optional<std::string> RespSession::missing_login() const {
  std::optional<Refusal> refusal = token_.empty() ? login_refusal() : std::nullopt;
  if (!refusal || refusal->reason != Reason::kUserEmpty) return std::nullopt;
  return error_of(refused(*std::move(refusal)));
}

Planned RespSession::plan_of(const RespCommand& command, const RespArgs& args) const {
  return command.version_1_plan != nullptr && uses_version_1() ? command.version_1_plan(args)
                                                               : database().plan(command, args);
}

void RespSession::run_plan(RespPlan&& plan, Kind kind, bool standalone) {
  Slot& slot = pipe_.emplace_back();
  slot.standalone = standalone;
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
  RequestBody body = body_of(std::move(plan.ask));
  if (auto* put = std::get_if<PutRequest>(&body)) {
    put->from_redis = context().handler.cluster_version() >= ClusterVersion::k5;
  }
  start(kind, {.body = std::move(body), .request_id = {}, .caller = caller(token_)});
}

// ---- Transactions -------------------------------------------------------------------------------

void RespSession::queue(RespPlan plan, Kind kind, const RespArgs& args, bool standalone) {
  const RespTransaction::Traits traits{
      .writes = kind == Kind::kWrite,
      .publishes = (last_command_->flags & RespCommand::kPublishes) != 0,
      .standalone = standalone};
  if (auto error = transaction_.add(std::move(plan), args, traits)) return say_error(*error);
  say([](RespWriter& out) { out.simple("QUEUED"); });
}

void RespSession::exec(const RespArgs&) {
  if (!in_multi()) {
    const std::optional<std::string> error = missing_login();
    return say_error(error ? "EXECABORT Transaction discarded because of: " + *error
                           : "ERR EXEC without MULTI");
  }
  auto joined = std::exchange(transaction_, {}).join(context().handler.cluster_version());
  if (!joined) return say_error(std::move(joined.error()));
  TxnRequest& all = joined->request;
  const bool watches = !all.compare.empty();
  if (all.success.empty() && !watches) return say([](RespWriter& out) { out.array(0); });
  Steps steps{std::move(joined->say), nullptr, watches, std::move(joined->detach),
              joined->local_bytes};
  if (joined->status) {
    joined->status->add_probes(all, [this](const std::string& key) {
      return is_permitted(RangeRequest{.range = {key, ""}});
    });
    steps.next = [status = std::move(joined->status)](Reply& reply) { return status->next(reply); };
  }
  ask(joined->kind, std::move(all), std::move(steps), true);
}

void RespSession::multi(const RespArgs&) {
  if (in_multi()) return say_error("ERR MULTI calls can not be nested");
  if (std::optional<std::string> error = missing_login()) {
    transaction_.open_refused();
    return say_error(*std::move(error));
  }
  transaction_.open({.commands = ordered_ops_max(context().handler.cluster_version()),
                     .request_bytes = command_bytes_max(),
                     .message_bytes = context().options.request_bytes_max,
                     .reply_bytes = context().options.reply_bytes_max});
  say_ok();
}

void RespSession::discard(const RespArgs&) {
  if (!in_multi()) return say_error(missing_login().value_or("ERR DISCARD without MULTI"));
  transaction_ = {};
  say_ok();
}

void RespSession::unwatch(const RespArgs& args) {
  if (!in_multi()) transaction_ = {};
  run_local(args, [](RespWriter& out) { out.simple("OK"); });
}

void RespSession::watch(const RespArgs& args) {
  if (in_multi()) return say_error("ERR WATCH inside MULTI is not allowed");
  transaction_.begin_watch();
  if (transaction_.watched().size() + args.size() > kTxnOpsMaxInOrder) {
    return say_error("ERR too many watched keys for one transaction");
  }
  TxnRequest all;
  all.in_order = true;
  std::vector<std::string> keys;
  for (const ByteView key : std::span(args).subspan(1)) {
    if (auto error = database().translate(keys.emplace_back(key))) return say_error(error->text);
    RangeRequest range;
    range.range.key = keys.back();
    range.keys_only = true;
    all.success.push_back({std::move(range)});
  }
  // An AP replica refuses this comparison unless it decides conditions. It always holds.
  const bool is_in_ap = !uses_version_1() && context().handler.mode_of(keys.front()) == Mode::kAp;
  if (is_in_ap) {
    all.compare.push_back(
        {CompareResult::kNotEqual, CompareTarget::kLastChange, {keys.front(), {}}, 0, {}});
  }
  Say write = [this, is_in_ap, keys = std::move(keys)](RespWriter& out, Reply& reply) {
    if ((reply.mode == Mode::kAp) != is_in_ap) {
      return out.error(uses_version_1() ? kWatchNeedsCp
                                        : "TRYAGAIN the keyspace has switched mode. Repeat WATCH");
    }
    std::vector<Compare> compares;
    const auto& txn = std::get<TxnResult>(reply.body);
    for (std::size_t i = 0; i < keys.size(); ++i) {
      Compare& unchanged = compares.emplace_back();
      unchanged.range.key = keys[i];
      if (uses_version_1()) {
        const auto& kvs = std::get<RangeResult>(txn.responses.at(i).result).kvs;
        unchanged.target = CompareTarget::kMod;
        unchanged.number = kvs.empty() ? 0 : static_cast<std::int64_t>(kvs[0].mod_revision.value);
      } else {
        unchanged.target = CompareTarget::kLastChange;
        unchanged.result = CompareResult::kLess;
        unchanged.number = static_cast<std::int64_t>(reply.header.revision.value) + 1;
      }
      if (is_in_ap) {
        const auto& found = std::get<RangeResult>(txn.responses.at(i).result);
        unchanged.value = watch_token(reply.epoch, found.count > 0 || found.holds_collection);
      }
    }
    transaction_.finish_watch(std::move(compares));
    out.simple("OK");
  };
  ask(Kind::kSession, std::move(all), Steps{.say = std::move(write), .next = {}, .watches = true});
}

// ---- Of the connection --------------------------------------------------------------------------

void RespSession::ping(const RespArgs& args) {
  auto reply = [own = std::vector<std::string>(args.begin(), args.end()),
                subscribed = listener_ && version_ == 2](RespWriter& out) {
    reply_to_ping(out, own, subscribed);
  };
  run_local(args, std::move(reply), args.back().size());
}

void RespSession::echo(const RespArgs& args) {
  const ByteView text = args[1];
  run_local(args, [own = std::string(text)](RespWriter& out) { out.bulk(own); }, text.size());
}

void RespSession::time(const RespArgs& args) { run_local(args, reply_with_time); }

void RespSession::select(const RespArgs& args) {
  const auto number = Database::parse(args[1]);
  if (!number && resp_number(args[1]).value_or(0) > 0) {
    select_failed_ = true;  // the commands that follow must not run in the wrong database
    return reject(number.error() + ": Capstan supports only databases 0 to 15");
  }
  if (!number) return fail(args, number.error());
  if (in_multi()) transaction_.select(*number);
  run_local(args, [this, number = *number](RespWriter& out) {
    database_ = number;
    select_failed_ = false;
    out.simple("OK");
  });
}

void RespSession::quit(const RespArgs&) {
  deaf_ = true;
  say_ok();
}

void RespSession::reset(const RespArgs&) {
  transaction_ = {};
  listener_.reset();
  token_.clear();
  name_.clear();
  epoch_ = {};
  consistency_ = {};
  select_failed_ = false;
  database_ = 0;
  version_ = 2;
  say([](RespWriter& out) { out.simple("RESET"); });
}

void RespSession::log_in(const RespArgs& args) {
  if (args.size() > 3) return say_error("ERR syntax error");
  auth(args.size() == 3 ? std::string(args[1]) : "default", std::string(args.back()),
       [](RespWriter& out, Reply&) { out.simple("OK"); });
}

void RespSession::describe(const RespArgs& args,
                           std::function<void(RespWriter&, const RespArgs&)> write) {
  if (!in_multi()) return say([&](RespWriter& out) { write(out, args); });
  // As in Redis, an unknown subcommand or a missing permission aborts the transaction.
  std::string trial;
  RespWriter trial_out(trial, version_);
  if (transaction_.has_reply_room()) write(trial_out, args);
  if (trial.starts_with('-')) return reject(trial.substr(1, trial.size() - 3));
  auto again = [own = std::vector<std::string>(args.begin(), args.end()),
                write = std::move(write)](RespWriter& out) {
    write(out, {own.begin(), own.end()});
  };
  queue(transaction_.plan_description(std::move(trial), std::move(again)), Kind::kRead, args);
}

void RespSession::flush(const RespArgs& args, bool all_databases) {
  if (!is_valid_flush(args)) return say_error("ERR syntax error");
  ask(
      Kind::kSession, FlushSteps::first(), [](RespWriter& out, Reply&) { out.simple("OK"); },
      FlushSteps(all_databases ? Database() : database()));
}

void RespSession::scan(const RespArgs& args, char type) {
  Planned plan = plan_scan(args, type, context().resp_cursors, database(),
                           context().handler.cluster_version() >= ClusterVersion::k5);
  if (!plan) return fail(args, plan.error());
  in_multi() ? queue(*std::move(plan), Kind::kRead, args) : run_plan(*std::move(plan), Kind::kRead);
}

// In CP mode, only an acknowledged write or a leader shows that other nodes have the writes.
void RespSession::wait(const RespArgs& args) {
  const bool has_written = static_cast<bool>(last_write_.epoch);
  const Mode mode = has_written ? last_write_.mode : context().default_mode();
  const bool acknowledged = has_written && last_write_.outcome == Outcome::kOk;
  const bool in_doubt = last_write_.outcome == Outcome::kUnknown ||
                        (!acknowledged && context().handler.lacks_leader());
  question(ask_to_wait(args, mode == Mode::kCp && in_doubt ? 1 : in_log_at_));
}

TransactionStatus* RespSession::transaction_status() {
  if (auto refusal = login_refusal()) {
    refuse(*std::move(refusal));
    return nullptr;
  }
  return &transaction_.status();
}

void RespSession::dbsize(const RespArgs& args) {
  if (!in_multi()) {
    ask(Kind::kRead, StatusRequest{.needs_login = true},
        [database = database()](RespWriter& out, Reply& reply) {
          out.number(static_cast<std::int64_t>(database.size(*status_in(reply.body)).keys));
        });
  } else if (TransactionStatus* status = transaction_status()) {
    transaction_.reserve_reply(kShortReplyBytes);
    queue(status->plan_size(transaction_.size(), database()), Kind::kRead, args);
  }
}

void RespSession::info(const RespArgs& args) {
  const auto write = [this, sections = std::vector<std::string>(args.begin() + 1, args.end())](
                         RespWriter& out, const StatusResult& status) {
    say_info(out, sections, status, context(), database());
  };
  if (!in_multi()) {
    ask(Kind::kRead, StatusRequest{.needs_login = true},
        [write](RespWriter& out, Reply& reply) { write(out, *status_in(reply.body)); });
  } else if (TransactionStatus* status = transaction_status()) {
    constexpr std::size_t kInfoBytesMax = 32 << 10;
    transaction_.reserve_reply(kInfoBytesMax);
    queue(status->plan_info(write), Kind::kRead, args);
  }
}

void RespSession::question(std::expected<RespQuestion, std::string> asked) {
  if (!asked) return say_error(std::move(asked.error()));
  ask(Kind::kSession, std::move(asked->body), std::move(asked->say));
}

// CAPSTAN ...: what Redis's requests and replies have no place for.
void RespSession::capstan(const RespArgs& args) {
  if (const bool explains = is_word(args[1], "explain"); explains || is_word(args[1], "keyspace")) {
    std::string key(args.back());
    if (auto error = database().translate(key)) return say_error(error->text);
    RespArgs stored = args;
    stored.back() = key;
    if (explains) return question(ask_to_explain(stored));
    const KeyspaceOptions options = context().handler.keyspace_of(key).options;
    return question(ask_for_keyspace(stored, options.conditions == ConditionRule::kLocal));
  }
  if (is_word(args[1], "consistency")) return set_or_show_consistency(args);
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

// CAPSTAN CONSISTENCY [levels]. The mode depends on the key, so each request checks the levels.
void RespSession::set_or_show_consistency(const RespArgs& args) {
  if (args.size() == 2) return say([this](RespWriter& out) { out.bulk(to_text(consistency_)); });
  if (args.size() > 3) {
    return say_error("ERR CAPSTAN CONSISTENCY takes one argument, such as read=local,write=quorum");
  }
  const auto levels = parse_consistency(args[2]);
  if (!levels) return say_error("ERR " + levels.error());
  consistency_ = *levels;
  say_ok();
}

void RespSession::auth(std::string user, std::string password, Say then) {
  token_.clear();
  user_ = user.substr(0, kAuthNameMax);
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
      name_ = args[i + 1];
      i += 2;
    } else {
      return say_error("ERR Syntax error in HELLO option '" + std::string(args[i]) + "'");
    }
  }
  if (args.size() > 1) version_ = args[1] == "3" ? 3 : 2;
  if (!login) return say([this](RespWriter& out) { say_hello(out, id_, context()); });
  auth(std::move(login->first), std::move(login->second),
       [this](RespWriter& out, Reply&) { say_hello(out, id_, context()); });
}

}  // namespace capstan::net
