// The clients' side of the engine: taking requests, giving them to the log or the leader,
// answering.
#include <algorithm>
#include <cstdio>
#include <iterator>
#include <utility>

#include "core/util/check.h"
#include "cp/engine/engine_state.h"
#include "cp/engine/records.h"
#include "cp/raft/mutants.h"
#include "cp/state/command.h"
#include "cp/state/txn.h"
#include "datatypes/data_command.h"
#include "engine/request_cost.h"

namespace capstan::cp {
namespace {

constexpr Micros kRequestTimeout = 5 * kSecond;
// An entry is applied without a pause, so it may cost no more than one large request.
constexpr std::uint64_t kEntryCostMax = RequestLimits().write_bytes;

bool is_read(const RequestBody& body) {
  return std::holds_alternative<RangeRequest>(body) || std::holds_alternative<TxnRequest>(body) ||
         std::holds_alternative<LeaseTimeToLiveRequest>(body) ||
         std::holds_alternative<LeasesRequest>(body) ||
         std::holds_alternative<AlarmRequest>(body) || std::holds_alternative<AuthRequest>(body) ||
         std::holds_alternative<AuthenticateRequest>(body);
}

// The most frequent writes need no trial decoding.
bool always_decodes(const RequestBody& body) {
  const auto* txn = std::get_if<TxnRequest>(&body);
  if (txn == nullptr) return std::holds_alternative<PutRequest>(body);
  if (!txn->compare.empty() || !txn->failure.empty() || txn->success.size() != 1) return false;
  const auto& op = txn->success.front().op;
  const auto* data = std::get_if<DataRequest>(&op);
  return data != nullptr ? command_of(*data) != nullptr : std::holds_alternative<PutRequest>(op);
}

}  // namespace

Reply Engine::State::reply() const {
  Reply out;
  out.header = {config.cluster, config.self, machine.revision(), raft->term()};
  out.durability = disk.durability();
  return out;
}

Reply Engine::State::refusal(Reason reason, std::string detail) const {
  Reply out = reply();
  out.outcome = Outcome::kFailed;
  out.reason = reason;
  out.detail = std::move(detail);
  return out;
}

Reply Engine::State::unknown(const WriteId& id, Reason reason, Micros waited) const {
  Reply out = reply();
  out.outcome = Outcome::kUnknown;
  out.reason = reason;
  out.write_id = id;
  out.detail = "unknown: no majority confirmed " + to_text(id, config.name) + " within " +
               seconds_text(waited) + "; it may still be applied. Check with: capstan outcome " +
               to_text(id, config.name);
  return out;
}

// Members not heard within E, by name; empty: all are.
std::string Engine::State::unheard(std::string_view between) const {
  std::string names_of_them;
  for (const Member& member : raft->config().members) {
    if (reaches(member.id) || !raft->config().is_voter(member.id)) continue;
    if (!names_of_them.empty()) names_of_them += between;
    names_of_them += name_of(member.id);
  }
  return names_of_them;
}

std::string Engine::State::no_quorum_text() const {
  if (raft->standing() == Standing::kFresh) {
    const std::string missing = unheard(",");
    return "the cluster is not formed yet. The first start requires every member; " + config.name +
           " is waiting for " + (missing.empty() ? "a response" : missing) + ".";
  }
  const std::size_t reached = in_reach();
  Micros silent = now.monotonic - std::max<Micros>(started_at, 0);
  for (const auto& [member, at] : heard_at) {
    const Micros quiet = now.monotonic - at;
    if (quiet >= election_timeout() && raft->config().is_voter(member)) {
      silent = std::min(silent, quiet);
    }
  }
  return "no quorum. " + config.name + " reaches " + std::to_string(reached) + " of " +
         std::to_string(raft->config().voters.size()) + " voters (needs " +
         std::to_string(raft->quorum()) + "); " + (reached == 1 ? "all peers" : "the others") +
         " unreachable for " + seconds_text(silent) + ".";
}

// A quorum in reach and yet no leader: either an election is on, or those in reach follow one whom
// this member does not hear.
std::string Engine::State::no_leader_text() const {
  const Micros last = std::max({leader_heard_at, started_at, Micros{0}});
  const std::string others = unheard(" or ");
  return "no leader. " + config.name + " reaches " + std::to_string(in_reach()) + " of " +
         std::to_string(raft->config().voters.size()) + " voters, but has had no leader for " +
         seconds_text(now.monotonic - last) + "; " +
         (others.empty() ? "an election is in progress."
                         : others + " may be the leader but is unreachable.");
}

bool Engine::State::election_is_stuck() const {
  return !raft->leader() && leaderless_since >= 0 &&
         now.monotonic - leaderless_since >= kClientPatience * election_timeout();
}

Reason Engine::State::no_quorum_reason() const {
  return raft->standing() == Standing::kFresh ? Reason::kRecovering : Reason::kNoQuorum;
}

std::string_view Engine::State::old_values() const {
  return raft->standing() == Standing::kFresh ? ""
                                              : " Serializable reads still work but may be stale.";
}

// ---- Taking requests ----------------------------------------------------------------------------

void Engine::State::submit(Request&& request, Answer answer) {
  if (stopping) {
    return answer(refusal(Reason::kShuttingDown, "refused: " + config.name + " is shutting down." +
                                                     std::string(kNotApplied)));
  }
  if (removed) return answer(refusal(Reason::kRemoved, "refused: " + removed_text()));
  if (is_witness()) {
    Refusal no = witness_refusal();
    return answer(refusal(no.reason, std::move(no.detail)));
  }
  const std::size_t pending =
      writes.size() + read_queue.size() + indexed_reads.size() + asked_reads.size();
  if (pending >= kPendingRequestsMax) {
    return answer(refusal(Reason::kOverloaded,
                          "refused: too many requests are pending." + std::string(kNotApplied)));
  }
  if (answered_at_once(request, answer)) return;
  if (const auto* move = std::get_if<MoveLeaderRequest>(&request.body)) {
    return move_leader(*move, std::move(answer));
  }
  if (state_damaged && !request.caller.node_itself &&
      !std::holds_alternative<AlarmRequest>(request.body)) {
    return answer(refusal(Reason::kCorrupt, "refused: " + damage_text()));
  }
  adapt_expiry_commands(request, answer);
  if (is_write(request.body)) return submit_write(std::move(request), std::move(answer));
  if (is_read(request.body)) return submit_read(std::move(request), std::move(answer));
  answer(refusal(Reason::kNotSupported,
                 "refused: the conflict log and write ledger exist only in AP mode"));
}

// What this node alone can say, or has nothing to do for.
bool Engine::State::answered_at_once(const Request& request, Answer& answer) {
  const auto* hash = std::get_if<HashRequest>(&request.body);
  const auto* outcome = std::get_if<OutcomeRequest>(&request.body);
  const auto* keyspace = std::get_if<KeyspaceRequest>(&request.body);
  const bool lists = keyspace != nullptr && !is_write(request.body);
  const Keyspaces& keyspaces = machine.keyspaces();
  const bool defragment = std::holds_alternative<DefragmentRequest>(request.body);
  if (hash == nullptr && outcome == nullptr && !lists && !defragment) return false;
  Reply out = reply();
  std::optional<Refusal> no = denied(principal_of(request.caller), request.body);
  if (!no && hash != nullptr) {
    no = machine.read(*hash, out.body.emplace<HashResult>());
  } else if (!no && outcome != nullptr) {
    // What is decided stays so; what is not goes through the log.
    const OutcomeResult known = machine.outcome(*outcome);
    if (known.fate == Fate::kOpen) return false;
    out.body = known;
  } else if (!no && lists) {
    const KeyspacesResult& known = out.body.emplace<KeyspacesResult>(keyspaces.answer(*keyspace));
    const KeyspaceRule* rule = keyspaces.rules().find(keyspace->rule.prefix);
    const std::uint64_t all = rule == nullptr ? 0 : keyspaces.parked(*rule);
    if (!known.orphans.empty() && known.orphans.size() < all) {
      out.detail = "showing the first " + std::to_string(known.orphans.size()) + " of " +
                   std::to_string(all) + " rows";
    }
  } else if (!no) {
    checkpoint_due = checkpoint_due || applied.index != checkpointed.index;
    out.body = DefragmentResult{};
  }
  answer(no ? refusal(no->reason, no->detail) : std::move(out));
  return true;
}

void Engine::State::submit_write(Request&& request, Answer answer) {
  if (request.request_id.size() > kRequestIdBytesMax) {
    return answer(refusal(Reason::kInvalid, "refused: the request ID is longer than 256 bytes"));
  }
  // May they? is asked again where it is applied, if the log knows the users; nobody need go there
  // to be told to log in.
  const Who who = principal_of(request.caller);
  if (config.users != nullptr || !who || !*who || Mutants::on(Mutant::kAccessCheckedWhenTaken)) {
    if (const auto no = denied(who, request.body)) {
      return answer(refusal(no->reason, no->detail));
    }
  }
  const auto* auth = std::get_if<AuthRequest>(&request.body);
  if (auth != nullptr && auth->action == AuthRequest::Action::kEnable &&
      auth->secret.size() != kAuthKeyBytes) {
    return answer(
        refusal(Reason::kInvalid, "refused: enabling authentication requires a token signing key"));
  }
  const auto* compact = std::get_if<CompactRequest>(&request.body);
  const bool needs_space = takes_space(request.body);
  if (needs_space && machine.alarms().any(AlarmType::kNoSpace)) {
    return answer(refusal(Reason::kNoSpace,
                          "refused: " + alarms_text(AlarmType::kNoSpace) + " Not applied."));
  }
  if (std::optional<std::string> no_space = space_refusal(needs_space)) {
    return answer(refusal(Reason::kNoSpace, *std::move(no_space)));
  }
  if (lost_since >= 0) {
    return answer(
        refusal(no_quorum_reason(), "refused: " + no_quorum_text() + std::string(kNotApplied)));
  }
  if (election_is_stuck()) {
    return answer(
        refusal(Reason::kNoLeader, "refused: " + no_leader_text() + std::string(kNotApplied)));
  }
  if (auto* grant = std::get_if<LeaseGrantRequest>(&request.body)) {
    grant->ttl = std::max(grant->ttl, kLeaseTtlMin);
    while (grant->id == 0) grant->id = static_cast<std::int64_t>(rng.next() >> 1);
  }
  if (writes.size() >= std::max(kCrowd, writes_a_second)) {
    return answer(refusal(Reason::kOverloaded, "refused: " + std::to_string(writes.size()) +
                                                   " writes are pending on " + config.name +
                                                   ", more than it can process in a second." +
                                                   std::string(kNotApplied)));
  }
  auto* change = std::get_if<MemberChangeRequest>(&request.body);
  while (change != nullptr && !change->member) change->member = {rng.next()};
  if (auto* keyspace = std::get_if<KeyspaceRequest>(&request.body)) {
    keyspace->rule.founders = raft->config().holders();
  }
  lease_time_wanted = lease_time_wanted || tells_life(request.body);
  wall_wanted = wall_wanted || tells_wall(request.body);
  const std::uint64_t sequence = ++last_sequence;
  const std::optional<RequestLimits> limits = limits_to_log(request);
  Write write;
  write.cost = worst_case_cost(request.body);
  write.command =
      encode_command(write_id(sequence), request.request_id, request.body,
                     who.value_or(std::nullopt), machine.keyspaces().last_epoch(), limits);
  if (write.command.size() > kRequestBytesMax + kKeyBytesMax) {
    return answer(refusal(Reason::kTooLarge, "refused: the request is larger than 1.5 MiB"));
  }
  if (!always_decodes(request.body) && !decode_command(write.command)) {
    return answer(refusal(Reason::kInvalid,
                          "refused: the request has a field that is out of range, or too many "
                          "operations in a nested transaction. Not applied."));
  }
  if (!limits && !request.caller.node_itself) {
    if (const auto no = refuse_before_log(write)) return answer(refusal(no->reason, no->detail));
  }
  write.answer = std::move(answer);
  write.adds_data = needs_space;
  write.since = now.monotonic;
  write.deadline = now.monotonic + (request.timeout > 0 ? std::min(request.timeout, kRequestTimeout)
                                                        : kRequestTimeout);
  if (change != nullptr) write.change = *change;
  if (compact != nullptr && compact->physical && compact->revision > 0) {
    write.physical = {static_cast<std::uint64_t>(compact->revision)};
    write.physical_by = request.timeout > 0 ? now.monotonic + request.timeout : 0;
  }
  writes.emplace_hint(writes.end(), sequence, std::move(write));
  queue.push_back(sequence);
}

void Engine::State::submit_read(Request&& request, Answer answer) {
  Read read;
  bool local = false;
  if (const auto* range = std::get_if<RangeRequest>(&request.body)) {
    local = range->serializable;
  } else if (const auto* txn = std::get_if<TxnRequest>(&request.body)) {
    local = is_serializable(*txn);
  }
  read.body = std::move(request.body);
  read.caller = std::move(request.caller);
  read.answer = std::move(answer);
  read.more_ready = std::move(request.more_ready);
  read.local = local;
  read.since = now.monotonic;
  read.deadline = now.monotonic + (request.timeout > 0 ? std::min(request.timeout, kRequestTimeout)
                                                       : kRequestTimeout);
  if (local) {
    indexed_reads.emplace(Index{}, std::move(read));  // served at the end of this turn
    return;
  }
  if (lost_since >= 0) {
    return read.answer(
        refusal(no_quorum_reason(), "refused: " + no_quorum_text() + std::string(old_values())));
  }
  if (election_is_stuck()) {
    return read.answer(
        refusal(Reason::kNoLeader, "refused: " + no_leader_text() + std::string(old_values())));
  }
  if (replication_paused) {
    return read.answer(refusal(
        Reason::kRecovering, "refused: " + replication_paused_text() + std::string(old_values())));
  }
  read_queue.push_back(std::move(read));
}

// ---- Giving them away ---------------------------------------------------------------------------

void Engine::State::give_work() {
  if (!raft->is_leader()) changes.clear();
  if (raft->is_leader()) {
    if (!raft->transferring()) give_writes_as_leader();
  } else {
    forwarded.clear();  // of a term in which we no longer lead
    forwarded_costs.clear();
    if (raft->leader() && !queue.empty()) forward_writes();
  }
  give_reads();
}

// All commands of a turn share one entry up to kEntryBytesMax and kEntryCostMax.
void Engine::State::give_writes_as_leader() {
  std::string wall_command;  // is in every entry of this turn, because each may be refused
  if ((lease_time_wanted || wall_time_term != raft->term()) && uses_wall_time()) {
    if (const std::optional<WallTime> wall = wall_time()) {
      put_bytes(wall_command, encode_command(*wall));
      lease_time_wanted = true;
    } else if (queued_writes_need_time()) {
      return;
    }
  }
  std::string batch;
  std::vector<std::uint64_t> members;
  std::uint64_t batch_cost = 0;
  const auto flush = [&] {
    batch_cost = 0;
    if (batch.empty()) return;
    const bool accepted = raft->propose(shared_bytes(std::exchange(batch, {}))).has_value();
    if (accepted && !wall_command.empty()) wall_time_term = raft->term();
    for (std::uint64_t sequence : std::exchange(members, {})) {
      const auto at = writes.find(sequence);
      if (accepted) {
        at->second.given = raft->term();
      } else {
        Answer answer = std::move(at->second.answer);
        writes.erase(at);
        answer(refusal(
            Reason::kOverloaded,
            "refused: this node has too much request data in flight." + std::string(kNotApplied)));
      }
    }
  };
  const auto add = [&](const std::string& command, std::uint64_t cost) {
    if (batch_cost > 0 && batch_cost + cost > kEntryCostMax) flush();
    if (!batch.empty() && batch.size() + command.size() + 5 > kEntryBytesMax) flush();
    if (batch.empty()) batch = wall_command;
    put_bytes(batch, command);
    batch_cost += cost;
  };
  if (const auto time = lease_time_command()) {
    put_bytes(batch, *time);  // first, because ExpiryClock derives its offset from both clocks
    batch += wall_command;
  }
  const bool walls = std::exchange(wall_wanted, false);
  for (std::size_t i = 0; const std::string& command : std::exchange(forwarded, {})) {
    add(walls ? with_wall(command) : command, forwarded_costs[i++]);
  }
  forwarded_costs.clear();
  for (std::uint64_t sequence : std::exchange(queue, {})) {
    const auto at = writes.find(sequence);
    if (at == writes.end()) continue;  // answered meanwhile
    if (at->second.change) {
      at->second.given = raft->term();
      take_change(*decode_command(at->second.command), {}, 0);
      continue;
    }
    add(walls ? with_wall(at->second.command) : at->second.command, at->second.cost);
    members.push_back(sequence);
  }
  flush();
  propose_expiries();
  advance_changes();
}

void Engine::State::give_reads() {
  if (read_queue.empty() || !raft->leader()) return;
  Asked asked{std::exchange(read_queue, {}), now.monotonic};
  read_queue.reserve(asked.reads.size());  // a read is dear to move, and about as many come again
  if (raft->is_leader()) {
    std::vector<Read>& joined = round_reads[raft->join_read_round()].reads;
    if (joined.empty()) return joined.swap(asked.reads);
    std::ranges::move(asked.reads, std::back_inserter(joined));
    return;
  }
  sender.send(raft->leader(), {raft->term(), ReadRequest{actor, ++last_read}});
  asked_reads.emplace(last_read, std::move(asked));
}

// Reads change nothing, so they are simply asked again.
void Engine::State::requeue_reads() {
  for (auto& [round, asked] : std::exchange(round_reads, {})) {
    for (Read& read : asked.reads) read_queue.push_back(std::move(read));
  }
  for (auto& [number, asked] : std::exchange(asked_reads, {})) {
    for (Read& read : asked.reads) read_queue.push_back(std::move(read));
  }
  round_requests.clear();
}

// ---- Answering ----------------------------------------------------------------------------------

void Engine::State::apply(const Entry& entry) {
  CAPSTAN_ASSERT(entry.index == next(applied.index));
  if (observer) observer(entry);
  const Micros time_before = machine.leases().facts().time;
  const std::uint64_t keyspaces_before = machine.keyspaces().version();
  if (entry.kind == EntryKind::kConfig) apply_config(raft->config_at(entry.index));
  if (entry.bytes() > 0 && entry.kind == EntryKind::kCommands) {
    Reader in(*entry.data);
    const Answerer self{actor, config.request_limits};
    while (in.ok() && !in.done()) {
      const ByteView command = in.bytes();
      if (Mutants::on(Mutant::kExpiryByApplyClock) && !over_by_own_clock(command)) continue;
      if (!in.ok()) return halt_at(entry.index);
      Applied result = machine.apply(command, entry.term, &self);
      if (result.undecodable) return halt_at(entry.index);
      answer_write(std::move(result), entry.index);
    }
  }
  const bool new_term = entry.term > applied.term;
  applied = entry.id();
  past.applied(applied);
  if (machine.leases().facts().time != time_before) lease_time_applied();
  // Those that left the log are served also by a node that starts cut off: it must know of them.
  if (machine.keyspaces().version() != keyspaces_before) {
    disk.append({commit_record(applied)}, alive([this, version = machine.keyspaces().version()](
                                                    std::uint64_t) { keyspaces_kept = version; }));
  }
  compare.applied(applied.index, machine.fingerprint(), now.monotonic);
  if (!new_term) return;
  term_applied_at = now.monotonic;
  offer_dead_writes_again(entry.term);
}

void Engine::State::answer_write(Applied&& applied_write, Index index) {
  if (applied_write.id.actor != actor) return;
  writes_wait_since = -1;
  ++writes_answered;
  const auto at = writes.find(applied_write.id.sequence.value);
  if (at == writes.end()) return;  // its client was told `unknown` before
  Write write = std::move(at->second);
  writes.erase(at);
  if (applied_write.refusal) {
    Reply out = refusal(applied_write.refusal->reason, applied_write.refusal->detail);
    if (out.reason == Reason::kNoSpace || out.reason == Reason::kCorrupt) {
      const bool space = out.reason == Reason::kNoSpace;
      out.detail = "refused: " + alarms_text(space ? AlarmType::kNoSpace : AlarmType::kCorrupt) +
                   " Not applied.";
    }
    return write.answer(std::move(out));
  }
  Reply out = reply();
  out.header.revision = applied_write.revision;
  out.write_id = applied_write.first ? applied_write.first : applied_write.id;
  if (applied_write.reply_too_large) {
    // No protocol can report success without the results, and `failed` would invite a retry.
    out.outcome = Outcome::kUnknown;
    out.reason = Reason::kLimitExceeded;
    out.detail =
        "the write was applied, but its results exceed the read limit or the reply limit of " +
        std::to_string(config.request_limits.reply_bytes) + " bytes. Do not retry it.";
    return write.answer(std::move(out));
  }
  out.body = std::move(applied_write.body);
  reply_bytes_built += result_bytes(out.body);
  out.replicas_all = static_cast<int>(raft->config().voters.size());
  out.replicas_have = static_cast<int>(raft->quorum());
  if (raft->is_leader()) {
    int have = raft->log().stable() >= index ? 1 : 0;
    for (const auto& [member, progress] : raft->progress()) have += progress.match >= index;
    out.replicas_have = std::max(out.replicas_have, have);
  }
  if (write.physical) return hold_physical(std::move(write), std::move(out));
  write.answer(std::move(out));
}

// Everything given to earlier terms lies before this entry or nowhere.
void Engine::State::offer_dead_writes_again(Term applied_term) {
  bool any = false;
  for (auto& [sequence, write] : writes) {
    if (!write.given || write.given >= applied_term || write.begun) continue;
    write.given = {};
    queue.push_back(sequence);
    any = true;
  }
  if (!any) return;
  std::ranges::sort(queue);
  lease_time_wanted = wall_wanted = true;  // for those among them that it matters to
}

std::optional<Refusal> Engine::State::serve(const Read& read, Reply& out) {
  const RequestBody& body = read.body;
  if (is_witness()) return witness_refusal();
  if (auto no = denied(principal_of(read.caller), body)) return no;
  const KeyspaceRules& rules = machine.keyspaces().rules();
  if (!rules.only_own()) {  // they may have changed since it was asked
    Touched touched(rules);
    std::visit(touched, body);
    if (auto no = keyspace_refusal(touched)) return no;
    if (touched.rule() != nullptr) {
      out.mode = touched.rule()->mode;
      out.epoch = touched.rule()->epoch;
    }
  }
  if (std::holds_alternative<RangeRequest>(body)) return read_range(read, out);
  if (const auto* txn = std::get_if<TxnRequest>(&body)) {
    return machine.read(*txn, out.body.emplace<TxnResult>(),
                        limits_for_read(body, config.request_limits));
  }
  RequestBudget budget(config.request_limits);
  if (const auto* lease = std::get_if<LeaseTimeToLiveRequest>(&body)) {
    read_lease(*lease, budget, out.body.emplace<LeaseTimeToLiveResult>());
  } else if (const auto* auth = std::get_if<AuthRequest>(&body)) {
    return machine.auth().answer(*auth, out.body.emplace<AuthResult>());
  } else if (const auto* login = std::get_if<AuthenticateRequest>(&body)) {
    return tokens.log_in(machine.auth(), login->user, now, rng.next(),
                         out.body.emplace<AuthenticateResult>());
  } else if (const auto* alarm = std::get_if<AlarmRequest>(&body)) {
    out.body = machine.alarms().list(alarm->member, alarm->type);
  } else {
    CAPSTAN_ASSERT(std::holds_alternative<LeasesRequest>(body));
    auto& ids = out.body.emplace<LeasesResult>().ids;
    machine.leases().each_ending(kLeaseTimeMax, [&](std::int64_t id, std::uint64_t) {
      ids.push_back(id);
      return budget.hold(kElementCost);
    });
  }
  if (budget.exceeded()) return budget.refusal();
  return std::nullopt;
}

}  // namespace capstan::cp
