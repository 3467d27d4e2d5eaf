#include "lab/run/app_client.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "ap/engine/mode_refusal.h"
#include "core/util/check.h"
#include "engine/request_keys.h"
#include "engine/request_traits.h"
#include "lab/run/sent_requests.h"
#include "lab/run/typed_commands.h"

namespace capstan::lab {
namespace {

bool is_transient(const ClientReply& reply) {
  return reply.outcome == Outcome::kUnknown || reply.reason <= Reason::kUnreachable;
}

std::string refusal_in(const ClientReply& reply) {
  if (!reply.detail.empty()) return reply.detail;
  return reply.reason == Reason::kNone ? "no reply" : std::string(capstan::to_text(reply.reason));
}

// The error of a request that has one command, which has then changed nothing.
const DataError* sole_error(const ClientReply& reply) {
  const bool is_single = reply.data.size() == 1 && reply.details->txn.responses.size() == 1;
  return is_single ? std::get_if<DataError>(&reply.data.front().value) : nullptr;
}

// The message of a refusal that only AP mode gives.
std::optional<std::string> cp_requirement(const ClientReply& reply) {
  if (reply.reason == Reason::kNotInAp) return refusal_in(reply);
  const auto why = reply.acknowledged() ? ap::mode_refusal(reply.details->txn) : std::nullopt;
  if (!why || why->reason != Reason::kNotInAp) return std::nullopt;
  const DataError* error = sole_error(reply);
  return error != nullptr ? error->text : why->detail;
}

}  // namespace

AppClient::AppClient(Nodes& nodes, const ClientPolicy& policy, const PlanOptions& plan,
                     WorkloadRun& run)
    : nodes_(nodes),
      plan_(plan),
      run_(run),
      deadline_(policy.deadline_on(plan.links)),
      timeout_(policy.timeout_on(plan.links)),
      ask_(nodes.asker()),
      rng_(plan.seed + 1),
      routing_(policy, plan),
      origin_(nodes.now() + 2 * kLoadDurationMax),
      connections_(plan.nodes),
      sessions_(plan.nodes) {}

void AppClient::start(Micros origin, AppRouting::Separation separates) {
  origin_ = origin;
  routing_.follow(std::move(separates));
}

void AppClient::advance() {
  while (!timers_.empty() && timers_.begin()->first <= nodes_.now())
    timers_.extract(timers_.begin()).mapped()();
  if (now() >= next_check_) check_homes();
}

void AppClient::after(Micros delay, std::function<void()> then) {
  if (delay == 0) return then();
  timers_.emplace(nodes_.now() + delay, std::move(then));
}

void AppClient::check_homes() {
  next_check_ = now() + 500 * kMillisecond;
  for (std::uint32_t home = 0; home < plan_.nodes; ++home) {
    if (!routing_.is_away(home)) continue;
    const Consistency levels{.read = run_.deployment.consistency().write};
    ask_(home, request_for(single_command({"exists", "k"}), levels), timeout_,
         [this, home](const ClientReply& reply) {
           if (reply.acknowledged()) routing_.return_home(home);
         });
  }
}

ClientRequest AppClient::request_for(TxnRequest txn, Consistency levels, std::string token) const {
  txn.in_order = true;
  ClientRequest request(std::move(txn));
  // The history needs the replaced values.
  for (RequestOp& op : std::get<TxnRequest>(request.body).success) {
    if (auto* put = std::get_if<PutRequest>(&op.op)) put->prev_kv = true;
    if (auto* erase = std::get_if<DeleteRangeRequest>(&op.op)) erase->prev_kv = true;
  }
  request.consistency = levels;
  request.after = std::move(token);
  request.ask_for_position(nodes_.mode());
  return request;
}

void AppClient::begin(ExecutedOperation op, const Program& program) {
  op.start = now();
  const std::uint32_t user = op.client;
  if (!std::exchange(users_[user].is_busy, true)) return launch(std::move(op), program);
  queued_.emplace(user, std::pair(std::move(op), program));
}

void AppClient::begin_for_idle_user(ExecutedOperation op, const Program& program) {
  idle_users_.resize(plan_.nodes);
  std::vector<std::uint32_t>& idle = idle_users_[op.node];
  if (idle.empty()) idle.push_back(static_cast<std::uint32_t>(users_.size()));
  op.client = idle.back();
  idle.pop_back();
  begin(std::move(op), program);
}

void AppClient::sleep(ExecutedOperation& op, Micros time, std::function<void()> then) {
  after(std::max<Micros>(time, 1), [this, &op, since = now(), then = std::move(then)] {
    op.slept += now() - since;
    then();
  });
}

void AppClient::launch(ExecutedOperation op, const Program& program) {
  op.served_by = routing_.first(op.node, rng_);
  ExecutedOperation& stored = run_.operations.emplace_back(std::move(op));
  calls_.emplace(&stored, Call{stored, program});
  program(stored);
}

void AppClient::send(ExecutedOperation& op, TxnRequest txn, Continuation then, bool for_update,
                     std::string text) {
  Call& call = calls_.at(&op);
  CAPSTAN_ASSERT(!call.then && !(for_update && call.written));
  call.txn = std::move(txn);
  call.then = std::move(then);
  call.for_update = for_update && nodes_.mode() == Mode::kCp;
  pass_gate(op, [this, &call, text = std::move(text)] {
    if (call.op.is_chosen)
      call.op.sent.push_back({.text = text.empty() ? request_text(call.txn) : text});
    after(call.op.requests.empty() ? 0 : call.op.pause, [this, &call] { transmit(call); });
  });
}

void AppClient::pass_gate(ExecutedOperation& op, std::function<void()> next) {
  gate ? gate(op, std::move(next)) : next();
}

// Without a token, the guarantees of a session end with its connection.
std::uint32_t AppClient::session_at(User& user, std::uint32_t node) {
  const bool reconnects = user.node != node || user.connection != connections_[node];
  if (user.session == 0 || (reconnects && user.token.empty())) user.session = ++sessions_;
  user.node = node;
  user.connection = connections_[node];
  return user.session;
}

// A request to another node than the user's home crosses the link between them in each direction.
void AppClient::round_trip(const ExecutedOperation& op, ClientRequest request, ReplyHandler then) {
  const std::uint32_t node = op.served_by;
  const Micros one_way = plan_.links.between(op.node, node) / 2;
  auto receive = [this, node, one_way, then = std::move(then)](ClientReply reply) mutable {
    after(one_way, [this, node, then = std::move(then), reply = std::move(reply)]() mutable {
      if (reply.reason == Reason::kUnreachable) ++connections_[node];
      then(reply);
    });
  };
  after(one_way,
        [this, node, receive = std::move(receive), request = std::move(request)]() mutable {
          ask_(node, std::move(request), timeout_, std::move(receive));
        });
}

void AppClient::send_once(ExecutedOperation& op, ClientRequest request, ReplyHandler then) {
  CAPSTAN_ASSERT(calls_.contains(&op) && op.served_by == op.node);
  if (op.requests.empty()) {
    op.requests.push_back(recorder_.begin(op));
    recorder_[op.requests.front()].client = session_at(users_[op.client], op.node);
  }
  round_trip(op, std::move(request), std::move(then));
}

void AppClient::finish_once(ExecutedOperation& op, const ClientReply& reply) {
  CAPSTAN_ASSERT(op.requests.size() == 1);
  recorder_.end(op.requests.front(), reply, now());
  op.reason = reply.reason;
  if (reply.acknowledged()) return finish(op, Completion::kAcknowledged);
  if (reply.outcome == Outcome::kFailed) return finish(op, Completion::kRefused);
  // The request can still take effect, so its session ends. Users with a session go first.
  users_[op.client].session = 0;
  finish(op, Completion::kUnknown);
  std::ranges::rotate(idle_users_[op.node], idle_users_[op.node].end() - 1);
}

void AppClient::transmit(Call& call) {
  ExecutedOperation& op = call.op;
  User& user = users_[op.client];
  const std::uint32_t node = op.served_by = routing_.reachable_from(op.node, op.served_by);
  ClientRequest request = request_for(
      call.txn, (call.for_update ? Deployment() : run_.deployment).consistency(), user.token);
  if (run_.deployment.uses_tokens() && request.after.empty())
    request.after = "0";  // asks for a token
  const bool writes = is_write(request.body);
  if (writes) std::get<TxnRequest>(request.body).compare = call.conditions;
  const auto entries =
      recorder_.begin({.client = session_at(user, node), .node = node, .start = now()}, call.txn);
  for (const auto& [index, command] : entries) op.requests.push_back(index);
  if (op.key.empty()) op.key = recorder_[entries.at(0).first].key;
  if (op.is_chosen) {
    SentRequest& sent = op.sent.back();
    sent.attempts.push_back({.node = node, .start = now()});
    sent.accesses.clear();
    for (const auto& [index, command] : entries)
      sent.accesses.push_back(access_of(recorder_[index]));
    for (const Compare& guard : std::get<TxnRequest>(request.body).compare)
      sent.accesses.push_back({guard.range.key});
  }
  round_trip(op, std::move(request), [this, &call, entries, writes](ClientReply& reply) {
    recorder_.end(entries, reply, now());
    if (call.op.is_chosen) record_reply(reply, now(), call.op.sent.back());
    if (!progress_.failure) on_reply(call, reply, writes);
  });
}

void AppClient::on_reply(Call& call, ClientReply& reply, bool writes) {
  call.op.reason = reply.reason;
  if (!reply.acknowledged()) return on_failure(call, reply, writes);
  ++progress_.replies;
  if (run_.deployment.uses_tokens()) users_[call.op.client].token = reply.details->token;
  if (!reply.details->txn.succeeded) return retry(call, Completion::kConflict);
  const DataError* error = sole_error(reply);
  if (error != nullptr && error->text.starts_with("TRYAGAIN"))
    return retry(call, Completion::kNoRights);
  if (const auto why = cp_requirement(reply))
    return on_failure(call, client_reply(refused(Reason::kNotInAp, *why), "", false), writes);
  if (writes && error == nullptr) {
    call.written = std::max(call.written.value_or(Outcome::kOk), reply.outcome);
    call.conditions.clear();
  } else if (call.for_update) {
    each_named_range(call.txn, [&](const KeyBounds& key) {
      call.conditions.push_back({CompareResult::kLess,
                                 CompareTarget::kLastChange,
                                 {key.from, ""},
                                 reply.revision + 1,
                                 ""});
    });
  }
  std::exchange(call.then, {})(reply.details->txn);
}

void AppClient::on_failure(Call& call, const ClientReply& reply, bool writes) {
  ExecutedOperation& op = call.op;
  if (!is_transient(reply)) {
    if (run_.unsupported.empty()) run_.unsupported = '"' + op.name + "\": " + refusal_in(reply);
    return finish(op, Completion::kRefused);
  }
  if (reply.reason == Reason::kNone) ++connections_[op.served_by];  // the client reconnects
  const std::uint32_t next =
      routing_.fail_over(op.node, op.served_by, reply.reason != Reason::kStale);
  const bool is_unknown = reply.outcome == Outcome::kUnknown;
  if (is_unknown && writes) {
    users_[op.client].session = 0;
    return finish(op, Completion::kUnknown);
  }
  retry(call, is_unknown && !op.is_write() ? Completion::kUnknown : Completion::kRefused);
  if (calls_.contains(&op)) op.served_by = next;
}

void AppClient::retry(Call& call, Completion otherwise) {
  ExecutedOperation& op = call.op;
  const Micros longest = 10 * kMillisecond << std::min(op.retries, 5U);
  const Micros backoff = rng_.between(longest / 2, longest);
  if (now() + backoff > op.start - op.queued + op.slept + deadline_) return finish(op, otherwise);
  ++op.retries;
  if (otherwise != Completion::kConflict) return after(backoff, [this, &call] { transmit(call); });
  CAPSTAN_ASSERT(!call.written);
  call.conditions.clear();
  call.then = {};
  op.requests.clear();
  after(backoff, [&op, program = call.program] { program(op); });
}

void AppClient::finish(ExecutedOperation& op, Completion completion) {
  if (!gate || completion > Completion::kDeclined) return complete(op, completion);
  gate(op, [this, &op, completion] { complete(op, completion); });
}

void AppClient::complete(ExecutedOperation& op, Completion completion) {
  const std::optional<Outcome> written = calls_.at(&op).written;
  calls_.erase(&op);
  op.end = now();
  op.completion = completion;
  if (written && !op.served()) op.completion = Completion::kUnknown;
  op.outcome = op.completion == Completion::kUnknown ? Outcome::kUnknown : Outcome::kFailed;
  if (op.served()) op.outcome = written.value_or(Outcome::kOk);
  if (!idle_users_.empty()) idle_users_[op.node].push_back(op.client);
  if (queued_.contains(op.client)) {
    after(1, [this, user = op.client] {
      auto [next, program] = std::move(queued_.extract(queued_.lower_bound(user)).mapped());
      next.queued = now() - next.start;
      next.start += next.queued;
      launch(std::move(next), program);
    });
  } else {
    users_[op.client].is_busy = false;
  }
  if (on_finish) on_finish(op);
}

void AppClient::maintain(std::uint32_t node, TxnRequest txn, Continuation then,
                         std::function<void(const std::string&)> on_refusal) {
  ++maintenance_;
  ClientRequest request = request_for(txn, Consistency().served_in(nodes_.mode()));
  HistoryRecorder::Entries entries;
  if (is_write(request.body))
    entries = recorder_.begin({.client = node, .node = node, .start = now()}, txn);
  auto receive = [this, node, entries, txn = std::move(txn), on_refusal = std::move(on_refusal),
                  then = std::move(then)](ClientReply reply) {
    recorder_.end(entries, reply, now());
    if (const auto why = cp_requirement(reply); why && on_refusal) {
      --maintenance_;
      return on_refusal(*why);
    }
    progress_.last_refusal = reply.acknowledged() ? "" : refusal_in(reply);
    if (reply.acknowledged()) {
      ++progress_.replies;
      --maintenance_;
      return then(reply.details->txn);
    }
    if (!is_transient(reply) || (reply.outcome == Outcome::kUnknown && !entries.empty())) {
      return abort(
          {.message = (now() < 0 ? "the initial data was not loaded: " : "a final read failed: ") +
                      progress_.last_refusal});
    }
    after(10 * kMillisecond, [this, node, txn, then, on_refusal] {
      --maintenance_;
      maintain(node, txn, then, on_refusal);
    });
  };
  ask_(node, std::move(request), 20 * kSecond, std::move(receive));
}

void AppClient::forget_set_up() {
  CAPSTAN_ASSERT(idle() && users_.empty());
  auto abbreviate = std::move(recorder_.abbreviate);
  recorder_ = {};
  recorder_.abbreviate = std::move(abbreviate);
  sessions_ = 0;
}

void AppClient::abort(RunFailure failure) {
  if (!progress_.failure) progress_.failure = std::move(failure);
}

}  // namespace capstan::lab
