// The requests of clients and of the node: key-value operations, watches, status, backups, and the
// steps of a mode switch.
#include <algorithm>
#include <string>
#include <utility>
#include <variant>

#include "ap/engine/account_replies.h"
#include "ap/engine/engine_state.h"
#include "ap/engine/exported_rows.h"
#include "ap/engine/left_out.h"
#include "ap/engine/mutants.h"
#include "ap/engine/scan_page.h"
#include "ap/engine/unnamed_keys.h"
#include "ap/wire/packed.h"
#include "core/api/reply_gate.h"
#include "core/storage/table_snapshot.h"
#include "core/util/coding.h"
#include "core/util/limits.h"
#include "core/util/overloaded.h"
#include "datatypes/data_expiry.h"
#include "datatypes/data_size.h"
#include "datatypes/element.h"
#include "datatypes/request_budget.h"
#include "datatypes/script_call.h"
#include "engine/access.h"
#include "engine/request_check.h"
#include "engine/request_keys.h"
#include "engine/request_traits.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kHeldServedPerIteration = 4096;
constexpr Micros kHeldWaitMax = 60 * kSecond;  // for a request without a timeout

// Of keys, users and roles: a repeated one of these is not done again.
bool is_done_once(const RequestBody& body) {
  return traits_of(body).scope == traits::kKeys || traits_of(body).scope == traits::kUsers;
}

// A large reply that waits for the disk counts towards its connection's memory.
void charge_while_parked(const Caller& caller, const Reply& reply, Answer& answer) {
  constexpr std::ptrdiff_t kUnchargedBytes = 1024;
  const auto bytes = static_cast<std::ptrdiff_t>(result_bytes(reply.body));
  if (bytes <= kUnchargedBytes || !caller.gate) return;
  caller.gate->add_output(bytes);
  answer = [gate = caller.gate, bytes, answer = std::move(answer)](Reply&& durable) mutable {
    gate->add_output(-bytes);
    answer(std::move(durable));
  };
}

}  // namespace

// Routes one request, which has passed the permission check, to the component that serves it. Each
// overload answers the request or passes the answer on.
class Engine::State::Submission {
 public:
  Submission(State& state, Request& request, Answer& answer)
      : s_(state), request_(request), answer_(answer), writes_(is_write(request.body)) {}

  // The write ledger is readable even while the node serves no data.
  void operator()(const ConflictsRequest& m) {
    s_.answer_now(answer_, conflicts(s_.replica.books(), s_.names, m, s_.config.request_limits));
  }
  void operator()(const BooksRequest&) {
    run_job([&s = s_] {
      const bool may_stream = s.running->more_ready != nullptr;
      s.result.emplace().reply =
          books(s.replica, s.table, s.names, may_stream, s.ledger_bytes, s.config.request_limits);
    });
  }
  void operator()(const ExplainRequest& m) {
    tell(explain(s_.replica, s_.rows.table(), s_.names, m.key));
  }
  void operator()(const EpisodesRequest&) {
    tell(ap::episodes(s_.episodes.all(s_.table, s_.replica), s_.names));
  }
  void operator()(const FatesRequest& m) {
    s_.searches.ask(m, [&s = s_, answer = std::move(answer_)](Reply reply) mutable {
      s.answer_now(answer, std::move(reply));
    });
  }

  void operator()(const MemberChangeRequest& m) {
    const bool exempt = s_.members.accepts_while_leaving(m, s_.membership);
    // The permission has been checked only if the users are known.
    if ((s_.access.knows_users() && s_.members.accepts_while_rebuilding(m, s_.membership)) ||
        passes(s_.access.member_refusal(!exempt))) {
      s_.members.change(m, s_.membership, std::move(answer_));
    }
  }
  void operator()(const SessionRequest& m) {
    if (available(false)) wait_for_session(m);
  }
  void operator()(const AuthenticateRequest& m) {
    // The other keyspaces need logins while this replica is being rebuilt.
    const bool exempt = (s_.replica.filling() || s_.access.unfilled()) && s_.access.knows_users();
    if (exempt || available(false)) finish(s_.access.log_in(m, s_.clock.now()));
  }
  void operator()(const AuthRequest& m) {
    if (admitted()) finish(s_.access.administer(m, writes_));
  }
  void operator()(const DefragmentRequest&) {
    if (!admitted()) return;
    s_.checkpointer.request();
    s_.disk.defragment([] {});
    execute();
  }
  void operator()(const ImportRequest&) {
    if (!passes(s_.admit_write(request_.body).refusal)) return;
    if (!s_.fenced.empty() || s_.replica.provisional().is_open() || !s_.takes_replication()) {
      passes(Refusal{Reason::kOverloaded,
                     "refused: " + s_.config.name +
                         " is switching a keyspace, has reached no member since its start, or "
                         "waits for its disk. Not applied; try again."});
      return;
    }
    run_job([&s = s_] {
      s.result.emplace().reply = s.importer.receive(std::get<ImportRequest>(s.running->body));
      s.finish_merge();
    });
  }
  // Keys, leases and alarms. Requests refuses the types that AP mode does not serve.
  void operator()(const auto&) {
    if (admitted()) execute();
  }

 private:
  void tell(ReplyBody body) {
    Reply reply;
    reply.body = std::move(body);
    s_.answer_now(answer_, std::move(reply));
  }

  // If available() or admitted() returns false, it has taken care of the answer.
  bool available(bool writes) { return passes(s_.access.refusal(writes)); }

  bool passes(std::optional<Refusal> why) {
    if (why) s_.answer_now(answer_, refused(why->reason, std::move(why->detail)));
    return !why;
  }

  bool admitted() {
    if (!writes_) return available(false);
    const RequestBody& body = request_.body;
    auto [why, earlier] = s_.admit_write(body, &request_);
    if (why && !earlier) return passes(std::move(why));
    if (needs_peers(request_.levels.write)) {
      answer_ = s_.levels.confirming(request_, std::move(answer_));
    }
    if (!earlier) return true;
    if (why && s_.wal.batches() > 0) {
      Reply unknown = refused(Reason::kTimeout,
                              "unknown: an earlier attempt of this request was applied, but " +
                                  s_.config.name + " cannot confirm that it is durable.");
      unknown.outcome = Outcome::kUnknown;
      s_.answer_now(answer_, std::move(unknown));
    } else {
      // The first attempt stands. It is durable no later than this turn's batch.
      s_.wal.park({already_applied(body), *earlier, std::move(answer_)});
    }
    return false;
  }

  void finish(Executed done) {
    s_.settle_request(request_, done, answer_);
    if (!done.wrote) s_.answer_now(answer_, std::move(done.reply));
  }

  void execute() {
    State& s = s_;
    Requests::Plan plan = s.requests.plan(request_.body);
    plan.at_quorum = needs_peers(request_.levels.write);
    if (writes_ && (s.no_room = s.lack_of_room(request_.body, request_.is_over_quota))) {
      plan.no_room = &*s.no_room;
      plan.trial = true;
      plan.is_short = false;
    }
    if (plan.is_short) return finish(s.requests.execute(request_.body, plan));
    run_job([&s, plan] { s.result.emplace(s.requests.execute(s.running->body, plan)); });
  }

  // The job reads State::running and sets State::result.
  void run_job(auto job) {
    State& s = s_;
    s.running.emplace(std::move(request_));
    if (s.start_job(job)) return s.finish_running(answer_);
    s.jobs.then([&s, answer = std::move(answer_)]() mutable { s.finish_running(answer); });
  }

  void wait_for_session(const SessionRequest& request) {
    std::optional<Sessions::Wish> wish = s_.sessions.wish(request);
    if (!wish) return answer_(no_token());
    if (s_.sessions.waiting() >= kPendingRequestsMax) {
      Reply no =
          refused(Reason::kOverloaded,
                  "refused: too many clients are waiting for this node to catch up. Not applied.");
      return s_.answer_now(answer_, std::move(no));
    }
    const bool waits = request.wait > 0 && !s_.sessions.holds(*wish);
    if (waits && wish->replicas > 1 && wish->written &&
        s_.config.cluster_version() >= ClusterVersion::k3) {
      wish->round = s_.quorums.join_round({{wish->written.actor, wish->written.sequence}});
    }
    auto say = [&s = s_, wish = *wish, answer = std::move(answer_)](bool) mutable {
      Reply reply;
      reply.body = s.sessions.state(wish, s.config.cluster_version());
      if (!covers_token(s.replica.vector(), wish.after)) reply.detail = s.who_has(wish.after);
      s.answer_now(answer, std::move(reply));
    };
    if (!waits) return say(true);
    const Micros until = s_.clock.now().monotonic + std::min(request.wait, kSessionWaitMax);
    s_.sessions.wait(*wish, until, std::move(say));
  }

  State& s_;
  Request& request_;
  Answer& answer_;
  const bool writes_;
};

// Parks the reply of a request that has written. The caller answers any other request.
void Engine::State::settle_request(const Request& request, Executed& done, Answer& answer) {
  for (const Want& want : done.wants) shares.want(want);
  if (!done.wrote) return;
  request_ids.remember(request.request_id, done.last);
  finish_reply(done.reply);
  charge_while_parked(request.caller, done.reply, answer);
  wal.park({std::move(done.reply), done.last, std::move(answer)});
}

void Engine::State::finish_running(Answer& answer) {
  settle_request(*running, *result, answer);
  running.reset();
  if (result->wrote) return result.reset();
  Reply reply = std::move(result->reply);  // the answer can submit the next request
  result.reset();
  answer_now(answer, std::move(reply));
}

void Engine::submit(Request&& request, Answer answer) {
  State& s = *state_;
  if (std::optional<Refusal> why = denied(request.caller, request.body)) {
    return s.answer_now(answer, refused(why->reason, std::move(why->detail)));
  }
  // A session request starts no job, so it need not wait behind other work.
  const bool may_run =
      s.jobs.idle() || (!s.jobs.running() && std::holds_alternative<SessionRequest>(request.body));
  std::expected<ReadBarrier, Refusal> barrier;
  // The repetition of an applied write must not fail.
  if (needs_peers(request.levels.read) &&
      !(s.request_ids.find(request.request_id) && is_write(request.body))) {
    barrier = s.levels.admit(request);
  }
  if (!barrier) return s.answer_now(answer, refused(std::move(barrier.error())));
  if (may_run && barrier->round == 0 && !s.held.holds_connection_of(request.caller) &&
      !s.must_wait(request)) {
    return std::visit(State::Submission(s, request, answer), std::as_const(request.body));
  }
  if (s.held.size() >= kPendingRequestsMax) {
    return s.answer_now(answer, refused(Reason::kOverloaded,
                                        "refused: too many requests are waiting for commands on "
                                        "large keys. Not applied; safe to retry later."));
  }
  const Micros wait = request.timeout > 0 ? request.timeout : kHeldWaitMax;
  const Micros now = s.clock.now().monotonic;
  s.held.add({std::move(request), std::move(answer), now, now + wait, *barrier});
  if (!may_run) s.schedule_retry();
}

// A write that will be refused does not wait.
bool Engine::State::must_wait(const Request& request) {
  if (access.holds_requests() && !request.caller.node_itself && !access.member_refusal(false)) {
    return true;
  }
  if (awaits_merge(request) || awaits_contents(request)) return true;
  legacy::RowRequests* const old = rules->rows();
  return old != nullptr && is_write(request.body) && !old->prepare(request.body, [&] {
    return admit_write(request.body, &request).lets_run() && !requests.is_refused(request.body);
  });
}

bool Engine::State::awaits_contents(const Request& request) const {
  return rules->rows() != nullptr &&
         rules->rows()->awaits_contents(&request, membership.all_reachable()) &&
         !request_ids.find(request.request_id);
}

// A write reads no row if the disk refuses it, or if it repeats an applied request.
bool Engine::State::awaits_merge(const Request& request) {
  if (!(replica.is_publishing() || replica.is_converting()) || access.refusal(false)) return false;
  const RequestBody& body = request.body;
  const bool is_decided = is_write(body) && is_done_once(body) &&
                          (disk_refusal(body, request.is_over_quota) ||
                           request_ids.find(request.request_id));
  return (!is_decided || mutants::refused_write_merges) && reads_staged_rows(body);
}

// A merge that has filled the memtable needs a checkpoint. The old rows cannot be served meanwhile,
// because clients may have seen other rows of the same sync.
std::optional<Refusal> Engine::State::merge_refusal(const Request& request) {
  const bool is_full = checkpointer.waits_for_space();
  if (!is_full && !wal.pressure().blocked()) return std::nullopt;
  // awaits_merge() claims the memtable's reserve, so it must precede can_publish().
  if (!awaits_merge(request) || replica.can_publish()) return std::nullopt;
  return Refusal{is_full ? Reason::kNoSpace : Reason::kOverloaded,
                 "refused: the disk of " + config.name +
                     (is_full                    ? " is full"
                      : wal.pressure().stalled() ? " is not responding"
                                                 : " is overloaded") +
                     ", so the node cannot merge the writes of a peer that this request needs. "
                     "Not applied. Use another node."};
}

// Permissions come first: a write can depend on a revocation that preceded it.
bool Engine::State::reads_staged_rows(const RequestBody& body) {
  bool current = true;
  const auto check = [&](const KeyBounds& bounds) {
    current &= replica.is_current(bounds) && replica.is_converted(bounds);
  };
  const auto check_key = [&](ByteView key) { check(KeyBounds(KeyRange{std::string(key), {}})); };
  check_key(StagedKeys::kUsersKey);
  const std::vector<KeyBounds> page =
      replica.is_publishing() ? scan_page_bounds(*rules, body) : std::vector<KeyBounds>();
  std::ranges::for_each(page, check);
  if (page.empty()) each_named_range(body, check);
  if (uses_lease(body)) check_key(StagedKeys::kLeasesKey);
  if (uses_unnamed_keys(body)) check(KeyBounds::between({}, {}));
  return !current;
}

void Engine::State::schedule_retry() {
  if (!std::exchange(retry_waits, true)) jobs.postpone([this] { retry_held(); });
}

void Engine::State::retry_held() {
  retry_waits = false;
  if (stop < Stop::kMark) quorums.update();
  const auto serve = [this](HeldRequests::Held& one) {
    Request& request = one.request;
    std::optional<Refusal> why = access.denied(request.caller, request.body, clock.now());
    const bool writes = is_write(request.body);
    // An earlier attempt can have been applied while this one waited.
    const bool repeats =
        writes && request_ids.find(request.request_id) && !mutants::held_retry_refused;
    const std::expected<bool, Refusal> is_ready =
        levels.is_ready(request, repeats ? ReadBarrier() : one.barrier);
    // The node routes such a write again, and holds it until the switch is over.
    if (!why && writes && one.barrier.round != 0 && !request.epoch &&
        traits_of(request.body).scope == traits::kKeys && !mutants::held_write_meets_fence &&
        (fenced.covers_all() || fenced.touched_by(request.body))) {
      why = {Reason::kWrongEpoch, "refused: these keys are switching to CP mode. Not applied."};
    }
    if (!why && !is_ready) why = is_ready.error();
    if (!why && !mutants::stopped_merge_awaited) why = merge_refusal(request);
    const Micros now = clock.now().monotonic;
    if (!why && now >= std::min(one.deadline, one.since + LevelGate::kWaitMax) &&
        awaits_contents(request)) {
      why = {request.levels.read < ConsistencyLevel::kQuorum ? Reason::kStale : Reason::kNoQuorum,
             "refused: a key expired on " + config.name +
                 " while another node renewed it, and that node has not sent its contents yet. "
                 "Not applied; retry, or use another node."};
    }
    if (!why && now >= one.deadline) {
      why = access.refusal(false).value_or(Refusal{
          Reason::kOverloaded, std::string("refused: the request waited too long for ") +
                                   (replica.is_publishing() ? "the writes of a peer to be merged"
                                                            : "a command on a large key") +
                                   ". Not applied; safe to retry later."});
    }
    if (!why && !request.caller.node_itself && parted.touched_by(request.body)) {
      why = {Reason::kRecovering,
             "refused: these keys moved to another keyspace while the request waited. Not applied; "
             "safe to retry."};
    }
    if (why) {
      answer_now(one.answer, refused(why->reason, std::move(why->detail)));
      return true;
    }
    const auto& gate = request.caller.gate;
    const bool full = gate && !writes && gate->admit_reply() == ReplyGate::State::kWait;
    if (full || !*is_ready || must_wait(request)) return false;
    std::visit(Submission(*this, request, one.answer), std::as_const(request.body));
    return true;
  };
  std::size_t served = 0;
  const auto is_over = [&] { return ++served == kHeldServedPerIteration || jobs.is_turn_over(); };
  if (!held.retry(serve, is_over) && held.size() > 0) return schedule_retry();
  if (held.size() > 0 && config.wants_turn) config.wants_turn(kMillisecond);
}

Engine::State::Admission Engine::State::admit_write(const RequestBody& body,
                                                    const Request* client) {
  if (std::optional<Refusal> why = access.refusal(true)) return {std::move(why)};
  // The founding group keeps the users after all its keys have moved.
  const bool is_exempt = parted.covers_all() && traits_of(body).scope == traits::kUsers;
  if ((fenced.covers_all() && !is_exempt) || fenced.touched_by(body)) {
    return {Refusal{
        Reason::kRecovering,
        "refused: these keys are switching to CP mode. Not applied; try again shortly."}};
  }
  if (stop != Stop::kNo) {
    return {Refusal{
        Reason::kShuttingDown,
        "refused: " + config.name + " is shutting down. Not applied. Use another node."}};
  }
  Admission admission{disk_refusal(body, client != nullptr && client->is_over_quota)};
  if (client == nullptr) return admission;
  if (is_done_once(body)) admission.earlier = request_ids.find(client->request_id);
  if (admission.lets_run() && needs_peers(client->levels.write)) {
    admission.refusal = levels.write_refusal(*client);
  }
  return admission;
}

std::optional<Refusal> Engine::State::lack_of_room(const RequestBody& body,
                                                   bool is_over_quota) const {
  if (!disk.writes_allowed() && needs_space(body)) {
    return Refusal{Reason::kNoSpace, "refused: the disk of " + config.name +
                                         " is nearly full. Not applied. Reads and deletes still "
                                         "work. Writes resume automatically when space is freed."};
  }
  if (checkpointer.over_quota() && needs_space(body)) {
    return Refusal{Reason::kNoSpace, "refused: the replica on " + config.name +
                                         " is over its quota (--quota-ap-bytes). Not applied. "
                                         "Delete keys or raise the quota."};
  }
  if (is_over_quota && needs_space(body)) return keyspace_quota_refusal();
  return std::nullopt;
}

// A Redis request runs as a trial in a full store, and is refused only if it adds data.
std::optional<Refusal> Engine::State::disk_refusal(const RequestBody& body,
                                                   bool is_over_quota) const {
  if (!disk.deletes_allowed()) {
    return Refusal{Reason::kNoSpace, "refused: the disk of " + config.name +
                                         " is full. Not applied. Reads still work. Writes resume "
                                         "automatically when space is freed."};
  }
  if (!is_redis_request(body) || !replica.stores_keys() ||
      (!disk.writes_allowed() && request_bytes(body) > kFullDiskRequestBytesMax)) {
    if (std::optional<Refusal> why = lack_of_room(body, is_over_quota)) return why;
  }
  if (wal.pressure().overloaded()) {
    return Refusal{Reason::kOverloaded,
                   "refused: the disk of " + config.name +
                       (wal.pressure().stalled() ? " is not responding" : " is overloaded") +
                       ". Not applied. Use another node."};
  }
  return std::nullopt;
}

std::string Engine::State::who_has(const VersionVector& after) const {
  for (const Member& member : present) {
    if (membership.reachable(member.id) && covers_token(replica.held_by(member.id), after)) {
      return "Use " + member.name + ", which has caught up.";
    }
  }
  return "Try again later, or use another node.";
}

ReplyHeader Engine::State::header() const {
  ReplyHeader header;
  header.cluster = config.cluster;
  header.member = config.self;
  header.revision = jobs.running() ? summary.revision : replica.revision();
  header.term = {1};
  return header;
}

void Engine::State::finish_reply(Reply& reply) const {
  reply.header = header();
  reply.durability = disk.durability();
}

void Engine::State::answer_now(Answer& answer, Reply&& reply) const {
  finish_reply(reply);
  answer(std::move(reply));
}

// The write is durable here. Whether it will be everywhere soon depends on who is there now.
void Engine::State::answer_write(PendingReply& write) {
  Reply& reply = write.reply;
  if (!write.dot) return write.answer(std::move(reply));  // about members
  reply.write_id = write.dot;
  reply.replicas_all = reply.replicas_have = 1;
  std::string missing;
  for (const Member& member : present) {
    if (member.id == config.self || !members.counts(member.id)) continue;
    ++reply.replicas_all;
    if (replica.held_by(member.id).covers(write.dot)) ++reply.replicas_have;
    if (!membership.reachable(member.id)) missing += (missing.empty() ? "" : " ") + member.name;
  }
  if (!missing.empty()) {
    reply.outcome = Outcome::kOkLocal;
    reply.detail =
        "ok (local) " + names.id(write.dot) + ", on " + std::to_string(reply.replicas_have) +
        " of " + std::to_string(reply.replicas_all) + " replicas; " + missing +
        " unreachable for " + seconds_text(static_cast<Micros>(membership.alone_ticks()) * kTick);
  } else if (reply.detail.empty()) {
    reply.detail.append("ok ").append(names.id(write.dot));
  }
  write.answer(std::move(reply));
}

// ---- Watches ------------------------------------------------------------------------------------

std::unique_ptr<WatchStream> Engine::watch(WatchOptions options) {
  State& s = *state_;
  if (const auto why = s.access.watch_refusal())
    return s.watches.open_ended(std::move(options), *why);
  // This runs for each new watch, and for all watches in recheck_watches().
  auto why_not = [&s, caller = options.caller,
                  who = s.access.identify(options.caller, s.clock.now()),
                  skips_databases = options.skips_databases](
                     const KeyRange& range) -> std::optional<Refusal> {
    if (!s.access.may_read(who, range)) return watch_denial(caller, who.has_value());
    const auto has_left = [&s](const KeyRange& part) {
      return s.parted.touched_by(RangeRequest{.range = part});
    };
    if (std::ranges::none_of(watched_ranges(range, skips_databases), has_left)) return std::nullopt;
    return Refusal{
        Reason::kWrongEpoch,
        "some of these keys now belong to a separate keyspace: watch each keyspace separately"};
  };
  if (!options.key_events) return s.watches.open(std::move(options), std::move(why_not));
  if (!s.jobs.running()) s.replica.key_events().want(true);  // a listener gets whole commands
  return s.listeners.open(std::move(options), std::move(why_not));
}

void Engine::State::end_watches(const Refusal& why) {
  watches.end_all(why);
  listeners.end_all(why);
}

void Engine::State::recheck_watches() {
  watches.recheck();
  listeners.recheck();
}

void Engine::end_waiting(const Refusal& why) {
  state_->end_watches(why);
  state_->jobs.when_idle([this] {
    const JobQueue::Hold hold(state_->jobs);
    state_->sessions.advance(INT64_MAX);
  });
  const JobQueue::Hold hold(state_->jobs);
  const auto refuse = [&](HeldRequests::Held& one) {
    state_->answer_now(one.answer, refused(why.reason, why.detail));
    return true;
  };
  state_->held.retry(refuse, [] { return false; });
  state_->levels.abandon_writes();
}

// ---- Status and backups -------------------------------------------------------------------------

void Engine::State::update_summary() {
  summary.update(replica, table, *rules);
  was_over_quota = checkpointer.over_quota();
}

std::uint64_t Engine::keys() const {
  State& s = *state_;
  if (!busy()) {
    s.update_summary();
    const auto* old = s.rules->rows();
    s.summary.deleted_keys =
        (old != nullptr ? old->deleted_keys(true) : std::nullopt).value_or(KeyCount());
  }
  return s.summary.keys();
}

void Engine::describe(StatusResult& status) const {
  const State& s = *state_;
  status.keys = keys();  // this updates the summary
  if (!busy()) state_->summary.expiring_keys = s.replica.expiring_keys();
  const DataSummary& data = s.summary;
  status.role = "replica";
  status.leader = s.config.self;
  status.leader_name = s.config.name;
  status.term = 1;
  status.revision = data.revision;
  status.index = status.committed = status.applied = data.revision.value;
  status.voters = static_cast<int>(s.present.size());
  status.quorum = 1;
  status.reachable = 1;
  for (PeerStatus& peer : status.peers) {
    if (peer.id == s.config.self) {
      peer.reachable = true;
      peer.last_heard_ago = 0;
      peer.zone = s.config.zone;
      peer.match = data.vector.of(s.replica.actor()).value;
      continue;
    }
    peer.reachable = s.membership.reachable(peer.id);
    if (peer.reachable) ++status.reachable;
    if (const auto silent = s.membership.silent_ticks(peer.id)) {
      peer.last_heard_ago = static_cast<Micros>(*silent) * kTick;
    }
    if (!s.members.counts(peer.id)) peer.state = "joining";
    if (const PeerTable::Peer* known = s.replica.peers().find(peer.id)) peer.zone = known->zone;
    const VersionVector held = s.replica.held_by(peer.id);
    peer.match = held.of(s.replica.actor()).value;
    peer.lacks = held.lacks(data.vector);
    const std::optional<std::uint64_t> keys = s.replica.keys_lacked_by(peer.id);
    peer.lacks_keys = keys ? static_cast<std::int64_t>(*keys) : -1;
  }
  const std::uint64_t alone = s.membership.alone_ticks();
  status.alone_for = alone == 0 ? -1 : static_cast<Micros>(alone) * kTick;
  status.durability = s.disk.durability();
  status.expiring_keys = data.expiring_keys;
  status.databases = data.databases();
  status.base_bytes = s.base.bytes_used();
  status.base_live_bytes = s.base.bytes_live();
  status.wal_bytes = s.disk.wal_bytes();
  status.table_bytes = data.table_bytes;
  status.conflicts = s.replica.books().log().total();
  status.condition_conflicts = s.replica.books().conditions().total();
  status.expired_keys = s.replica.key_store().totals().expired;
  status.evicted_keys = s.replica.key_store().totals().evicted;
  status.tombstones = data.tombstones;
  if (s.replica.complete_until() > 0) {
    status.complete_age = std::max<Micros>(s.clock.now().wall - s.replica.complete_until(), 0);
  }
  status.vector_text = s.names.text(data.vector);
  status.digest_text = s.names.hex(data.digest.low ^ data.digest.high);
  status.divergence_alarm = s.replica.diverged();
  status.unconverted_stores = !s.replica.stores_keys() || s.replica.is_converting() ? 1 : 0;
  status.returned = s.replica.returned();
  const SyncBytes& bytes = s.replica.sync_bytes();
  status.sync_bytes_in = bytes.in;
  status.sync_bytes_out = bytes.out;
  status.sync_ident_bytes = bytes.ident;
  status.sync_payload_bytes = bytes.payload;
  if (const std::optional<Refusal> why = s.access.refusal(true)) {
    status.errors.push_back(why->detail.substr(std::string_view("refused: ").size()));
  }
  if (s.wal.pressure().stalled()) {
    status.errors.push_back("the disk is not completing writes: writes and replication are paused");
  } else if (s.wal.pressure().blocked()) {
    status.errors.push_back("a checkpoint is behind: writes are delayed and replication is paused");
  }
  if (over_quota()) {
    status.errors.push_back("the data is over its quota (--quota-ap-bytes): puts are refused");
  }
  if (s.replica.diverged()) {
    status.errors.push_back(
        "equal version vectors with different contents: a replica is corrupted; compare the nodes");
  }
  if (s.replica.returned() > 0) {
    status.errors.push_back(std::to_string(s.replica.returned()) +
                            " deleted keys have reappeared; the server log lists them");
  }
}

std::unique_ptr<BackupStream> Engine::copy() {
  state_->jobs.finish();
  return ready() ? state_->checkpointer.open_copy() : nullptr;
}

std::expected<std::unique_ptr<TableSnapshot>, Refusal> Engine::snapshot() {
  State& s = *state_;
  if (auto refusal = s.access.refusal(false)) return std::unexpected(*std::move(refusal));
  if (s.replica.keeps_back()) {
    return std::unexpected(
        Refusal{Reason::kRecovering,
                "refused: " + s.config.name +
                    " must reach every member to finish repairing its replica. Use another node."});
  }
  if (busy()) {
    return std::unexpected(Refusal{
        Reason::kRecovering, "refused: " + s.config.name + " is running a long command. Retry."});
  }
  if (s.replica.is_publishing()) {
    return std::unexpected(Refusal{
        Reason::kRecovering, "refused: " + s.config.name + " is merging a peer's writes. Retry."});
  }
  s.replica.save();
  s.names.save();
  auto rows = s.table.snapshot();
  if (rows) return *std::move(rows);
  return std::unexpected(Refusal{Reason::kRecovering, "refused: " + rows.error().context});
}

std::vector<Engine::PeerProgress> Engine::peer_progress() const {
  const State& s = *state_;
  std::vector<PeerProgress> peers;
  const bool is_whole = !s.replica.row_expiry().pending().awaits_contents ||
                        (!s.jobs.running() && !s.rules->rows()->awaits_contents(nullptr, true));
  for (const MemberId id : s.members.peers()) {
    // An unreachable member may have finished joining, unless this node has never seen it.
    if (!s.members.counts(id) && !s.membership.silent_ticks(id)) continue;
    peers.push_back({s.names.member(id), s.membership.reachable(id), s.replica.met(id) && is_whole,
                     s.replica.held_by(id), s.replica.peers().at(id).claim.conflicts.total,
                     s.replica.conflicts().cursor_of(id)});
  }
  return peers;
}

std::vector<Engine::PeerClaim> Engine::peer_claims() const {
  const Replica& replica = state_->replica;
  std::vector<PeerClaim> claims;
  for (const auto& [id, peer] : replica.peers().all()) {
    claims.push_back({id, replica.met(id), peer.actor.node, &peer.claim.vector});
  }
  return claims;
}

bool Engine::exchanges_contents() const {
  return state_->replica.row_expiry().exchanges_contents();
}

const VersionVector& Engine::stable_vector() const { return state_->replica.trimmed(); }

// The group of a keyspace holds no other keys, apart from those that are leaving it.
std::uint64_t Engine::used_bytes(const KeyspaceRule& /*rule*/) const {
  return state_->replica.key_store().totals().bytes;
}

std::uint64_t Engine::stored_bytes() const {
  return state_->base.bytes_live() + state_->summary.table_bytes;
}

void Engine::set_fill(const Fill& fill) {
  CAPSTAN_ASSERT(fill.serves || !fill.filled);
  State& s = *state_;
  s.access.set_unfilled(!fill.serves, fill.holds);
  s.quorums.set_contents(!fill.filled || !fill.is_verified, fill.has_founded);
  if (!fill.filled || !filling()) return;
  s.jobs.when_idle([&s] {
    if (s.stop < State::Stop::kMark) s.replica.end_filling();
  });
}

void Engine::set_rules_unknown(bool unknown) {
  state_->quorums.set_silent(unknown || state_->parted.covers_all());
}

VersionVector Engine::session_vector() const {
  return state_->sessions.token_vector(state_->config.cluster_version());
}

// ---- Mode switches ------------------------------------------------------------------------------

std::optional<CopyReport> Engine::report() const {
  const State& s = *state_;
  const Replica& replica = s.replica;
  const bool settled = !busy() && s.wal.idle() && !replica.filling() && !keeps_back() &&
                       !s.access.unfilled() && s.members.standing() == Standing::kMember &&
                       replica.durable_vector() == replica.vector() &&
                       !replica.has_complete_sync() && !s.levels.has_writes();
  if (!settled) return std::nullopt;
  CopyReport report;
  report.member = s.config.self;
  put_vector(report.vector, replica.vector());
  put_u64(report.vector, replica.ahead_hash());
  put_u64(report.digest, replica.digest().low);
  put_u64(report.digest, replica.digest().high);
  return report;
}

void Engine::each_row(const std::string& from, const std::string& to,
                      const std::function<bool(const Row&)>& visit) const {
  const Table& table = rows();
  table.scan(Space::kCell, from, to, [&](ByteView name, ByteView bytes) {
    const std::optional<Row> row = export_row(table, name, bytes, state_->config.cluster_version());
    return !row || visit(*row);
  });
}

bool Engine::find_row(const std::string& name, const std::function<void(const Row&)>& visit) const {
  const Table& table = rows();
  const auto bytes = table.get(Space::kCell, name);
  if (!bytes) return false;
  const std::optional<Row> row = export_row(table, name, *bytes, state_->config.cluster_version());
  if (row) visit(*row);
  return row.has_value();
}

void Engine::each_cell(const std::string& from,
                       const std::function<bool(ByteView, const Cell&)>& visit) const {
  rows().scan(Space::kCell, from, {}, [&](ByteView name, ByteView bytes) {
    const bool of_no_client = is_element(name) && collection_of(name).key.empty();
    return of_no_client || visit(name, decode_cell(bytes));
  });
}

void Engine::each_outline(const std::string& from, const std::vector<MemberId>& away,
                          const OutlineVisitor& visit) const {
  state_->jobs.finish();
  const VersionVector everywhere = held_by(away);
  each_cell(from, [&](ByteView name, const Cell& cell) {
    const bool lacking = cell.has_register() && !everywhere.covers(cell.tag.dot);
    return visit(
        name, lacking || cell.marked || !cell.counter.empty() ? outline_of(cell) : std::string());
  });
}

void Engine::note_changes(bool on) { state_->replica.note_changes(on); }

std::set<std::string> Engine::take_changed() {
  const Table& table = rows();
  return with_dependents(table, state_->replica.take_changed());
}

void Engine::follow_rules(const std::vector<std::string>& fenced,
                          const std::vector<std::string>& parted, std::vector<MemberId> excluded) {
  state_->fenced.assign(fenced);
  state_->replica.set_excluded(excluded);
  state_->quorums.set_excluded(std::move(excluded));
  if (!state_->parted.assign(parted)) return;
  if (!state_->parted.covers_all()) return state_->recheck_watches();
  state_->quorums.set_silent(true);
  end_waiting({Reason::kWrongEpoch, "refused: the default keyspace switched mode. Not applied."});
}

}  // namespace capstan::ap
