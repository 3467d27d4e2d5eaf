// The path of a request through the machine (docs/architecture.md):
//
//   start() ─► admit() ─► dispatch() ─► engine ─► complete()      or wait(), and then start() again
#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "ap/engine/batch_run.h"
#include "ap/engine/level_gate.h"
#include "cp/engine/batch_reads.h"
#include "cp/engine/batch_writes.h"
#include "datatypes/data_elements.h"
#include "engine/command_check.h"
#include "engine/request_check.h"
#include "node/machine/cross_range.h"
#include "node/machine/keyspace_groups.h"
#include "node/machine/keyspace_log.h"
#include "node/machine/keyspace_sessions.h"
#include "node/machine/machine.h"
#include "node/machine/mutants.h"
#include "node/machine/obstacles.h"

namespace capstan::node {
namespace {

// These requests go to the Raft group, whatever their rule is.
bool is_about_log(const RequestBody& body, const cp::Engine& log) {
  if (const auto* alarm = std::get_if<AlarmRequest>(&body)) {
    // Health checks list the alarms. In an AP cluster, an empty list must not need a quorum.
    return alarm->action != AlarmRequest::Action::kList || log.alarms().any(AlarmType::kNoSpace) ||
           log.alarms().any(AlarmType::kCorrupt);
  }
  return traits_of(body).scope == traits::kRaftLog;
}

// The founding group keeps the users and the members when the default keyspace switches. If it is
// an AP group, it also keeps its conflict log, under epoch 1.
bool is_for_founding_group(const Request& request, const KeyspaceRule& rule, Mode founded_in) {
  const RequestBody& body = request.body;
  if (!rule.prefix.empty()) return false;
  if (std::holds_alternative<MoveLeaderRequest>(body)) return founded_in == Mode::kCp;
  if (std::holds_alternative<ConflictsRequest>(body)) {
    return founded_in == Mode::kAp &&
           (request.epoch == Epoch{1} || (!request.epoch && rule.mode == Mode::kCp));
  }
  return traits_of(body).scope == traits::kUsers ||
         std::holds_alternative<MemberChangeRequest>(body);
}

bool is_about_archive(const RequestBody& body) {
  const auto* list = std::get_if<ConflictsRequest>(&body);
  const auto* piece = std::get_if<ImportRequest>(&body);
  return (list != nullptr && list->archive) || (piece != nullptr && piece->ended_epoch != 0);
}

Reply switched_meanwhile() {
  return refused(Reason::kRecovering,
                 "refused: the keyspace changed while the request was in progress. Not applied; "
                 "safe to retry.");
}

// Under cluster version 1, these commands lose concurrent increments.
bool adds_fractions(const TxnRequest& txn) {
  const auto adds_fraction = [](const RequestOp& op) {
    const auto* data = std::get_if<DataRequest>(&op.op);
    if (data == nullptr || data->args.empty()) return false;
    using capstan::data::is;
    const std::string& name = data->args.front();
    const auto is_incr = [&](const std::string& word) { return is(word, "incr"); };
    return is(name, "incrbyfloat") || is(name, "hincrbyfloat") || is(name, "zincrby") ||
           (is(name, "zadd") && std::ranges::any_of(data->args, is_incr));
  };
  return std::ranges::any_of(txn.success, adds_fraction) ||
         std::ranges::any_of(txn.failure, adds_fraction);
}

Reply foreign_lease() {
  return refused(
      Reason::kNotSupported,
      "refused: leases belong to the default keyspace, and this keyspace is replicated separately. "
      "Not applied; set a TTL on the key instead: redis-cli SET KEY VALUE EX SECONDS.");
}

Sequencing answer_with(Answer& answer, Reply&& reply) {
  answer(std::move(reply));
  return Sequencing::kTotal;
}

}  // namespace

struct Machine::Call {
  PendingRequests::Ticket ticket;
  Answer answer;
  bool follows_rules = false;  // the client named no epoch, so it must not see kWrongEpoch
  bool writes_keyspace = false;
  bool to_founding_group = false;
  std::unique_ptr<Request> retry = {};
  std::unique_ptr<std::string> session = {};  // the request's token, if the reply returns one
};

Sequencing Machine::start(Request&& request, Answer answer, RequestObserver* observer,
                          Waited waited) {
  const std::shared_ptr<const Catalog> snapshot = catalog();
  auto [rule, misrouted] = route(*snapshot, request);
  const RequestBody& body = request.body;
  const RequestSample sample{traits_of(body).metric, is_write(body),
                             std::holds_alternative<LeaseGrantRequest>(body), now().monotonic};
  if (observer != nullptr) observer->begin(sample);
  request.levels = levels_.of(request, rule, snapshot->rules());
  auto owned = std::make_unique<Call>(
      PendingRequests::Ticket{sample, observer, rule.mode, rule.epoch, request.levels},
      std::move(answer));
  Call& call = *owned;
  call.to_founding_group =
      request.levels.empty() && is_for_founding_group(request, rule, config_.mode);
  if (call.to_founding_group && request.epoch == Epoch{1}) misrouted.reset();
  Answer done = [this, owned = std::move(owned)](Reply&& reply) mutable {
    complete(std::move(owned), std::move(reply));
  };
  const auto refuse = [&](Refusal& why) { return answer_with(done, refused(std::move(why))); };

  if (auto why = lifecycle_refusal(body)) return refuse(*why);
  access_->authenticate(request.caller);
  // The refusal would name keyspaces.
  if (misrouted)
    misrouted = access_->denied(request.caller, KeyspaceRequest{}).value_or(*misrouted);
  if (traits_of(body).scope == traits::kNode) {
    if (auto why = misrouted ? misrouted : access_->denied(request.caller, body))
      return refuse(*why);
    return answer_with(done, node_reply(rule, body));
  }
  if (stopping_) return answer_with(done, shutting_down(config_.engine.name));
  // A request about the log can name the epoch of an AP keyspace.
  const bool to_log = cp_engine() != nullptr && is_about_log(body, *cp_engine());
  AccessGate::Target target{to_log ? Mode::kCp : rule.mode, is_own(rule)};
  if (call.to_founding_group) target = {config_.mode, true};
  if (auto why = access_->admit(target, request, done)) {
    auto until = access_->wait_for(target, request, waits_);
    return until ? wait(std::move(request), std::move(done), *until, {}) : refuse(*why);
  }
  if (keyspace_log_ && keyspace_log_->holds(body)) {
    auto until = keyspace_log_->wait_for(request);
    if (!until) return refuse(until.error());
    return wait(std::move(request), std::move(done), *until, {.for_keyspace = true});
  }
  if (auto why = check(request, rule.mode)) return refuse(*why);
  // Only a permitted request may occupy the queue.
  if (!waited.for_rows && cold_.is_active() && !request.caller.node_itself &&
      !access_->denied(request.caller, body)) {
    if (auto until = cold_.wait_for(rule.group(), request)) {
      waited.for_rows = true;
      return wait(std::move(request), std::move(done), *std::move(until), waited);
    }
  }
  if (!misrouted && traits_of(body).scope == traits::kKeys && !request.caller.node_itself &&
      snapshot->rules().has_options() && !access_->denied(request.caller, body)) {
    const KeyspaceRule* fullest = &rule;
    CacheKeeper::Room room = CacheKeeper::Room::kEnough;
    if (cp::takes_space(body)) std::tie(fullest, room) = caches_.least_room(rule, body);
    if (room == CacheKeeper::Room::kAfterEviction && !waited.for_room) {
      waited.for_room = true;
      Wait until = caches_.wait_for_room(*fullest, request_bytes(body));
      return wait(std::move(request), std::move(done), std::move(until), waited);
    }
    request.is_over_quota = room == CacheKeeper::Room::kNone;
    caches_.touch(body);
  }
  if (!misrouted)
    return admit(call, rule, std::move(request), std::move(done), waited.for_keyspace);
  if (misrouted->reason != Reason::kNotSupported || !can_cross(body)) return refuse(*misrouted);
  read_across(snapshot->rules(), std::move(request), std::move(done), resubmit(), range_joins_,
              config_.engine.request_limits);
  return Sequencing::kNone;
}

Submit Machine::resubmit() {
  return [this](Request&& request, Answer then) { submit(std::move(request), std::move(then)); };
}

Sequencing Machine::wait(Request&& request, Answer answer, Wait until, Waited waited) {
  const auto resume = [this, waited](Request&& woken, Answer then) {
    if (config_.engine.wants_turn) config_.engine.wants_turn(0);  // the Raft group's turn has ended
    start(std::move(woken), std::move(then), nullptr, waited);
  };
  waits_.add(std::move(request), std::move(answer), std::move(until), resume);
  return Sequencing::kNone;
}

std::optional<Refusal> Machine::lifecycle_refusal(const RequestBody& body) const {
  const std::optional<Refusal>& why = lifecycle().refusal();
  if (!why || traits_of(body).scope == traits::kNode) return std::nullopt;
  const LifecycleState state = lifecycle().state();
  const bool reads = state != LifecycleState::kConflict && state != LifecycleState::kDuplicate;
  if (reads && !is_write(body)) return std::nullopt;
  return Refusal{why->reason, "refused: " + why->detail + " Not applied."};
}

std::optional<Refusal> Machine::keyspace_write_refusal() const {
  return handover_.refusal() ? handover_.refusal() : lifecycle().keyspace_write_refusal();
}

std::optional<Refusal> Machine::check(const Request& request, Mode mode) const {
  const InputLimits& limits = config_.engine.input_limits;
  const auto check_at = [&](ClusterVersion version) {
    return check_request(request.body,
                         request.caller.node_itself ? limits.at_least_default() : limits, mode,
                         version);
  };
  const auto needs_version = [&] {
    constexpr ClusterVersion kNewest = ClusterVersion::kNewest;
    if (check_at(config_.versions.active)) return !check_at(kNewest);
    return level_refusal(request, mode, config_.versions.active) &&
           !level_refusal(request, mode, kNewest);
  };
  std::optional<Refusal> bad = check_at(config_.versions.active);
  const auto* txn = std::get_if<TxnRequest>(&request.body);
  if (!bad) {
    const auto* change = std::get_if<KeyspaceRequest>(&request.body);
    bad = change != nullptr ? levels_.inheritance_refusal(*change, rules())
                            : level_refusal(request, mode, config_.versions.active);
    if (auto why = bad ? access_->denied(request.caller, request.body) : std::nullopt) return why;
  }
  if (!negotiator_.finished() && config_.mode == Mode::kAp && !lifecycle().record().founding &&
      (bad ? needs_version() : txn != nullptr && adds_fractions(*txn))) {
    bad = {Reason::kRecovering, "this command needs the cluster version, which " +
                                    config_.engine.name +
                                    " knows only when it has reached a majority of the members"};
  }
  if (bad) bad->detail = "refused: " + bad->detail + ". Not applied.";
  return bad;
}

// `answer` owns `call`.
Sequencing Machine::admit(Call& call, const KeyspaceRule& rule, Request&& request, Answer answer,
                          bool waited) {
  const std::size_t bytes = request_bytes(request.body);
  if (!pending_.has_room(bytes)) return answer_with(answer, refused(pending_.overloaded()));
  pending_.admit(call.ticket, bytes);
  if (!request.caller.node_itself && traits_of(request.body).scope == traits::kKeys) {
    call.follows_rules = !request.epoch;
    if (call.ticket.sample.writes) {
      call.ticket.phase = pending_.writes().asked(rule, waited || !serves(rule));
      call.writes_keyspace = !rule.prefix.empty() && rule.group() != rules().own().group();
    }
  }
  if (request.wants_token && !request.levels.empty() &&
      (request.levels.read == ConsistencyLevel::kSession || !request.after.empty())) {
    call.session = std::make_unique<std::string>(request.after);
  }
  // The rule can change before the request runs. A copy is too expensive to make every time.
  const bool may_be_outdated = !waited && rule.mode == Mode::kCp && !lifecycle_->log_is_current();
  const bool retries = (rule.leaving && !request.epoch) ||
                       (call.follows_rules && (rule.returning || may_be_outdated));
  if (retries) call.retry = std::make_unique<Request>(request);
  const Sequencing given = dispatch(call, rule, std::move(request), std::move(answer));
  if (!retries) return given;
  const ap::Engine* replica = group_of(rule);
  return replica != nullptr && !replica->holds_requests() ? given : Sequencing::kNone;
}

Sequencing Machine::dispatch(Call& call, const KeyspaceRule& rule, Request&& request,
                             Answer answer) {
  // No engine checks the permissions for these replies.
  const auto answer_here = [&](Reply reply) {
    auto why = access_->denied(request.caller, request.body);
    return answer_with(answer, why ? refused(*std::move(why)) : std::move(reply));
  };
  const bool waits =
      !request.after.empty() && !std::holds_alternative<AuthenticateRequest>(request.body);
  auto* session = std::get_if<SessionRequest>(&request.body);
  if (waits || (session != nullptr && (!request.epoch || rule.mode == Mode::kCp))) {
    // Only a known user may occupy the queue.
    const auto why = access_->denied(request.caller, SessionRequest{});
    if (why) return answer_with(answer, refused(*why));
    waits
        ? sessions_->submit_after(std::move(request), rule.mode, std::move(answer))
        : sessions_->ask(std::move(*session), levels_.has_cp_session(request.consistency, rules()),
                         request.caller, std::move(answer));
    return Sequencing::kNone;
  }
  if (const auto* change = std::get_if<MemberChangeRequest>(&request.body)) {
    const auto guard = [this](const MemberChangeRequest& asked) {
      auto why = keyspace_log_ ? keyspace_log_->refusal(asked) : std::nullopt;
      return !why && keyspaces_ ? keyspaces_->refusal(asked) : why;
    };
    if (const auto why = guard(*change)) return answer_here(refused(*why));
    if (change->action == MemberChangeRequest::Action::kRemove) {
      removals_.submit(std::move(request), std::move(answer), guard);
      return Sequencing::kNone;
    }
  }
  if (is_about_archive(request.body)) return ask_archive(std::move(request), std::move(answer));
  if (call.to_founding_group) {
    default_engine().submit(std::move(request), std::move(answer));
    return config_.mode == Mode::kCp ? Sequencing::kWithinKind : Sequencing::kTotal;
  }
  cp::Engine* const raft = log();
  if (const auto* asked = std::get_if<KeyspaceRequest>(&request.body)) {
    answer = with_keyspace_details(*asked, std::move(answer));
    if (raft == nullptr) return answer_here(succeeded(KeyspacesResult{rules().all()}));
    const bool can_check = !raft->is_applying() || asked->action == KeyspaceRequest::Action::kDrop;
    // The log refuses a caller without the permission.
    if (is_write(request.body) && can_check && !mutants::inner_change_unguarded &&
        !access_->denied(request.caller, request.body)) {
      const auto why = raft->keyspaces().orphans().inner_refusal(rules(), *asked);
      if (why) return answer_here(refused(*why));
    }
  }
  if (rule.mode == Mode::kCp || (raft != nullptr && is_about_log(request.body, *raft))) {
    if (keyspaces_ && keyspaces_->has_taken(request.request_id) && is_write(request.body)) {
      return answer_here(already_applied(request.body));
    }
    raft->submit(std::move(request), std::move(answer));
    return Sequencing::kWithinKind;
  }
  if (is_own(rule) && (!rule.fenced || mutants::default_fence_ignored)) {
    default_engine().submit(std::move(request), std::move(answer));
  } else if (const auto why = keyspace_write_refusal(); why && is_write(request.body)) {
    answer(refused(*why));
  } else if (auto until = keyspaces_->wait_for(rule, request)) {
    return wait(std::move(request), std::move(answer), *until, {.for_keyspace = true});
  } else {
    call.ticket.group_pin = keyspaces_->pin(rule.epoch);
    keyspaces_->submit(rule, std::move(request), std::move(answer));
  }
  return Sequencing::kTotal;
}

// A list waits for the node's own entries, so it is complete directly after a switch.
Sequencing Machine::ask_archive(Request&& request, Answer answer) {
  const auto* list = std::get_if<ConflictsRequest>(&request.body);
  std::optional<Refusal> why = denied(request.caller, request.body);
  if (!why && ap_engine() != nullptr) why = ap_engine()->users_unknown();
  if (!why && !keyspaces_ && list == nullptr) {
    why = ap::import_refusal(Reason::kInvalid, "this node knows no keyspaces.");
  }
  if (why) return answer_with(answer, refused(*std::move(why)));
  const auto is_current = [this](const Request&) {
    return keyspaces_ ? !log()->is_applying() && !keyspaces_->owes_conflicts() : !lacks_keyspaces();
  };
  if (!is_current(request)) {
    const Refusal late{Reason::kTimeout,
                       "refused: " + config_.engine.name +
                           " is still moving conflicts to the Raft log, which needs a quorum. Not "
                           "applied; try again shortly."};
    return wait(std::move(request), std::move(answer), {is_current, kSecond, late}, {});
  }
  if (list != nullptr) {
    return answer_with(
        answer, keyspaces_ ? keyspaces_->archive().list(*list) : succeeded(ConflictsResult{}));
  }
  keyspaces_->archive().import(std::get<ImportRequest>(request.body), std::move(answer));
  return Sequencing::kNone;
}

void Machine::complete(std::unique_ptr<Call> call, Reply&& reply) {
  CAPSTAN_ASSERT(call != nullptr);  // a request is answered once
  if (reply.reason == Reason::kWrongEpoch && call->retry && !stopping_) {
    pending_.release(call->ticket, std::nullopt);
    const std::unique_ptr<Request> retry = std::move(call->retry);
    Answer done = [this, call = std::move(call)](Reply&& last) mutable {
      complete(std::move(call), std::move(last));
    };
    start(std::move(*retry), std::move(done), nullptr, {.for_keyspace = true});
    return;
  }
  if (call->follows_rules && reply.reason == Reason::kWrongEpoch) reply = switched_meanwhile();
  if (call->writes_keyspace && !reply.epoch && reply.reason == Reason::kLeaseNotFound)
    reply = foreign_lease();
  pending_.complete(call->ticket, reply, now().monotonic, rules());
  if (call->session && (reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal)) {
    const ap::Engine* replica = keyspaces_ ? keyspaces_->find_any(reply.epoch) : ap_engine();
    reply.session = shared_bytes(
        sessions_->advanced(*call->session, reply, reply.mode == Mode::kAp ? replica : nullptr));
  }
  call->answer(std::move(reply));
}

// The log checks the permission and returns the rules. The node adds what its AP groups hold.
Answer Machine::with_keyspace_details(const KeyspaceRequest& asked, Answer answer) {
  return [this, asked, answer = std::move(answer)](Reply&& reply) mutable {
    if (auto* result = std::get_if<KeyspacesResult>(&reply.body)) {
      if (asked.action == KeyspaceRequest::Action::kObstacles) {
        find_obstacles(log() != nullptr ? &log()->keyspaces() : nullptr,
                       group_of(rules().of(asked.rule.prefix)), asked, *result);
      }
      pending_.writes().describe(rules(), *result);
      for (const KeyspaceRule& rule : result->rules) result->used_bytes.push_back(used_bytes(rule));
    }
    answer(std::move(reply));
  };
}

Reply Machine::node_reply(const KeyspaceRule& rule, const RequestBody& body) const {
  const auto status = std::make_shared<StatusResult>(describe(rule));
  Reply reply = succeeded(status);
  reply.header.revision = status->revision;
  reply.header.term = {status->term};
  if (!std::holds_alternative<StatusRequest>(body)) reply.body = MembersResult{status->peers};
  return reply;
}

bool Machine::orders_reads(ByteView key) const {
  const KeyspaceRule& rule = rules().of(key);
  return rule.mode == Mode::kCp && !rule.is_changing();
}

void Machine::run_batch(Caller&& caller, Epoch epoch, CommandBatch& batch,
                        RequestObserver* observer) {
  const bool confirmed = batch.confirmed_at() || mutants::batch_read_unconfirmed;
  const bool writes = batch.begins_with_write();
  const bool may_use_log = writes ? config_.versions.active >= ClusterVersion::k5 : confirmed;
  if (!may_use_log && config_.mode == Mode::kCp && rules().is_initial()) return;
  const BorrowedCommand* command = batch.next();
  if (command == nullptr) return;
  const std::shared_ptr<const Catalog> snapshot = catalog();
  const KeyspaceRule& rule = snapshot->rules().of(command->key());
  const Consistency levels = levels_.of(batch.consistency(), rule);
  ap::Engine* const replica = rule.mode == Mode::kAp && !rule.fenced ? group_of(rule) : nullptr;
  // admit() keeps a copy of a write whose rule may change before the write runs.
  const auto suits_log = [&] {
    return writes ? !rule.is_changing() && lifecycle_->log_is_current() &&
                        !unsupported_in(Mode::kCp, levels)
                  : levels.read == ConsistencyLevel::kLinearizable;
  };
  const bool has_engine = rule.mode == Mode::kCp
                              ? may_use_log && log() != nullptr && suits_log()
                              : replica != nullptr && !ap::needs_peers(levels.read) &&
                                    !ap::needs_peers(levels.write) &&
                                    (is_own(rule) || !keyspace_write_refusal());
  if (!has_engine || (epoch && epoch != rule.epoch) || stopping_ || lifecycle().refusal() ||
      !knows_keyspaces() || config_.versions.active < ClusterVersion::k2 ||
      access_->local_refusal({rule.mode, is_own(rule)}, caller)) {
    return;
  }
  Who who = config_.engine.tokens->principal_of(snapshot->users(), caller, now());
  if (!who) return;
  const CommandCheck checks(*snapshot, rule, *std::move(who), config_.engine.input_limits,
                            config_.versions.active);
  const Micros began = writes ? now().monotonic : batch.confirmed_at().value_or(now().monotonic);
  BatchTickets tickets(pending_, {{.began = began}, observer, rule.mode, rule.epoch, levels});
  // Returns whether the engine has taken any command.
  const bool has_quota = rule.options.quota_bytes() > 0;
  const auto offer_to = [&, is_cold = cold_.is_active()](auto& engine) {
    for (; command != nullptr; command = batch.next()) {
      const BorrowedCommand current = *command;
      const bool adds =
          has_quota && (current.data != nullptr ? current.data->adds()
                                                : current.kind == BorrowedCommand::Kind::kPut);
      const std::optional<std::size_t> bytes = checks.accept(current, batch_command_);
      if (!bytes || !pending_.has_room(*bytes)) break;
      if (adds && caches_.room(rule, *bytes) != CacheKeeper::Room::kEnough) break;
      const DataRequest* const data = current.data != nullptr ? &batch_command_ : nullptr;
      if (is_cold && !cold_.load_key(rule.group(), current.key(), data)) break;
      const BatchEffect effect = engine.run(current, batch_command_, batch);
      if (effect == BatchEffect::kDeclined) break;
      if (has_quota) caches_.touch(rule, current.key(), adds);
      tickets.add(current, effect == BatchEffect::kWrote, *bytes);
    }
    return tickets.begin(rule);
  };
  if (replica == nullptr && writes) {
    cp::BatchWrites proposal(*log(), snapshot->users(), caller, batch.follows_write());
    if (!offer_to(proposal)) return;
    return proposal.commit(
        [this, tickets, follows_rules = !epoch, answer = batch.finish_proposal()](
            Reply&& reply, std::span<ProposedResult> results) mutable {
          for (ProposedResult& result : results) {
            if (follows_rules && result.failure && result.failure->reason == Reason::kWrongEpoch) {
              *result.failure = switched_meanwhile();
            }
          }
          tickets.complete(reply, results, now().monotonic, rules());
          answer(std::move(reply), results);
        });
  }
  // Returns the answer of the writes, or null.
  const auto run_on = [&](auto&& engine) -> Answer {
    if (!offer_to(engine)) return nullptr;
    Reply reply = engine.reply();
    tickets.complete(false, reply, now().monotonic, rules());
    return batch.finish(reply);
  };
  if (replica == nullptr) {
    run_on(cp::BatchReads(*log(), snapshot->users(), rule.epoch));
    return;
  }
  ap::BatchRun run(*replica, caller, levels.read);
  Answer answer = run_on(run);
  if (!answer) return;
  const auto pin = is_own(rule) ? nullptr : keyspaces_->pin(rule.epoch);
  run.commit([this, tickets, pin, answer = std::move(answer)](Reply&& outcome) mutable {
    tickets.complete(true, outcome, now().monotonic, rules());
    answer(std::move(outcome));
  });
}

}  // namespace capstan::node
