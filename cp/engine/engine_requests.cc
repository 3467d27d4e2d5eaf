// The engine's client side: the dispatch on the request type, admission, and the replies to writes.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "core/util/overloaded.h"
#include "cp/engine/engine_state.h"
#include "cp/raft/mutants.h"
#include "cp/state/txn.h"
#include "datatypes/data_command.h"
#include "datatypes/data_size.h"
#include "engine/request_check.h"
#include "engine/request_traits.h"

namespace capstan::cp {
namespace {

// The most frequent transactions need no trial decoding.
bool always_decodes(const TxnRequest& txn) {
  if (!txn.compare.empty() || !txn.failure.empty() || txn.success.size() != 1) return false;
  const auto& op = txn.success.front().op;
  const auto* data = std::get_if<DataRequest>(&op);
  return data != nullptr ? command_of(*data) != nullptr : std::holds_alternative<PutRequest>(op);
}

// Returns whether the log can judge the write by its effect. A put becomes a transaction for that.
bool prepare_for_full_store(RequestBody& body, ClusterVersion active, bool is_disk_full) {
  if (active < ClusterVersion::k5 || !is_redis_request(body) ||
      (is_disk_full && request_bytes(body) > kFullDiskRequestBytesMax)) {
    return false;
  }
  if (auto* put = std::get_if<PutRequest>(&body)) {
    TxnRequest txn{.compare = {}, .success = {}, .failure = {}, .in_order = true};
    txn.success.push_back({std::move(*put)});
    body = std::move(txn);
  }
  return true;
}

void list_keyspaces(const Keyspaces& keyspaces, const KeyspaceRequest& request, Reply& out) {
  const std::size_t shown =
      out.body.emplace<KeyspacesResult>(keyspaces.answer(request)).orphans.size();
  const KeyspaceRule* rule = keyspaces.rules().find(request.rule.prefix);
  const std::uint64_t all = rule == nullptr ? 0 : keyspaces.parked(*rule);
  if (shown == 0 || shown >= all) return;
  out.detail =
      "showing the first " + std::to_string(shown) + " of " + std::to_string(all) + " rows";
}

}  // namespace

void Engine::State::submit(Request&& request, Answer&& answer) {
  if (ctx.task.idle()) return admit(request, answer);
  if (auto no = check_member()) return answer(ctx.refusal(*std::move(no)));
  ctx.task.when_idle([this, request = std::move(request), answer = std::move(answer)]() mutable {
    admit(request, answer);
  });
}

void Engine::State::admit(Request& request, Answer& answer) {
  std::optional<Refusal> no = check_member();
  if (!no) no = dispatch(request, answer);
  if (no) answer(ctx.refusal(*std::move(no)));
}

void Engine::State::submit_own(RequestBody body, Answer answer) {
  Request request;
  request.caller.node_itself = true;
  request.body = std::move(body);
  submit(std::move(request), std::move(answer));
}

// The deletion does not wait for a task, so it precedes the write in the log.
void Engine::State::delete_expired_keys_of(const RequestBody& write) {
  for (TxnRequest& deletion : leases.deletions_before(write)) {
    Request request;
    request.caller.node_itself = true;
    request.body = std::move(deletion);
    Answer ignore = [](Reply&&) {};
    admit(request, ignore);
  }
}

std::optional<Refusal> Engine::State::check_member() const {
  if (raft.has_conflict()) return conflict_refusal();
  if (ctx.stopping) return safe_to_retry(Reason::kShuttingDown, config.name + " is shutting down.");
  if (members.removed()) return Refusal{Reason::kRemoved, "refused: " + members.removed_text()};
  if (ctx.is_witness()) return members.witness_refusal();
  if (proposals.size() + reads.load() + ordered_reads.size() + ctx.task.postponed() <
      kPendingRequestsMax) {
    return std::nullopt;
  }
  return safe_to_retry(Reason::kOverloaded, "too many requests are pending.");
}

// Picks one of three paths. A type needs an overload only if its traits entry does not say enough.
//
//   local   answered at once from this member's state, also if that is damaged
//   read    queued, and later evaluated by ReadExecutor
//   write   checked, then completed by the given function if there is one, then proposed
std::optional<Refusal> Engine::State::dispatch(Request& request, Answer& answer) {
  using Verdict = std::optional<Refusal>;
  Verdict damage;
  if (verifier.damaged() && !request.caller.node_itself) {
    damage = {Reason::kCorrupt, "refused: " + verifier.damage_text()};
  }
  Proposals::Options options;
  std::string_view invalid;
  const auto denied = [&] { return access.denied(request.caller, request.body); };
  const auto local = [&](const auto& fill) {
    Reply out = ctx.reply();
    Verdict no = denied();
    if (!no) fill(out, no);
    if (!no) answer(std::move(out));
    return no;
  };
  const auto read = [&](bool serializable = false) {
    const ConsistencyLevel level = request.levels.read;
    if (level == ConsistencyLevel::kBounded) {
      serializable = reads.is_fresh(request.levels.max_age()) || Mutants::on(Mutant::kBoundIgnored);
    } else if (level != ConsistencyLevel::kUnset) {
      serializable = level != ConsistencyLevel::kLinearizable;
    }
    Verdict no = damage || serializable ? damage : check_linearizable_read();
    if (no && !damage && level == ConsistencyLevel::kBounded) {
      no = {Reason::kStale, no->detail + " The local data may be older than the bound."};
    }
    if (!no && request.follows_write) {
      // Between two writes, the read cannot wait for the log to reach a deadline.
      delete_expired_keys_of(request.body);
      proposals.keep_order();
      ordered_reads.add(std::move(request), std::move(answer), serializable);
    } else if (!no) {
      reads.add(std::move(request), std::move(answer), serializable);
    }
    return no;
  };
  const auto write = [&](const auto&... complete) {
    Who who;
    options.adds_data = takes_space(request.body);
    if (std::optional<Refusal> full = options.adds_data ? lack_of_room(request) : std::nullopt) {
      options.no_room = std::make_shared<const Refusal>(*std::move(full));
      options.adds_data = !prepare_for_full_store(request.body, config.cluster_version(),
                                                  space.write_refusal(true).has_value());
      options.has_budget |= !options.adds_data;
    }
    if (Verdict no = damage ? damage : check_write(request, options.adds_data, invalid, who)) {
      return no;
    }
    (complete(), ...);
    if (!request.caller.node_itself) delete_expired_keys_of(request.body);
    if (request.follows_write) proposals.keep_order();
    return proposals.add(request, who, options, answer);
  };
  const auto read_or_write = [&] { return is_write(request.body) ? write() : read(); };
  const Overloaded handlers{
      [&](RangeRequest& range) { return read(range.serializable); },
      [&](PutRequest&) {
        options.always_decodes = true;
        return write();
      },
      [&](DeleteRangeRequest&) {
        options.has_budget = true;
        return write();
      },
      [&](TxnRequest& txn) {
        if (!damage) leases.adapt_expiry(txn, answer);
        if (!is_write(request.body)) return read(is_serializable(txn));
        options.has_budget = true;
        access.confine_scripts(request.caller, txn);
        options.always_decodes = always_decodes(txn);
        return write();
      },
      [&](CompactRequest& compact) {
        if (compact.physical && compact.revision > 0) {
          options.physical = {static_cast<std::uint64_t>(compact.revision)};
        }
        return write();
      },
      [&](LeaseGrantRequest& grant) {
        return write([&] {
          grant.ttl = std::max(grant.ttl, kLeaseTtlMin);
          while (grant.id == 0) grant.id = static_cast<std::int64_t>(rng.next() >> 1);
        });
      },
      [&](AlarmRequest&) {
        damage.reset();  // an operator must be able to list and clear the alarm
        return read_or_write();
      },
      [&](AuthRequest& auth) {
        if (auth.action == AuthRequest::Action::kEnable && auth.secret.size() != kAuthKeyBytes) {
          invalid = "refused: enabling authentication requires a token signing key";
        }
        return read_or_write();
      },
      [&](MemberChangeRequest& change) {
        return write([&] {
          while (!change.member) change.member = {rng.next()};
          options.member = change.member;
        });
      },
      [&](MoveLeaderRequest& move) {
        Verdict no = denied();
        return no ? no : transfer.request(move.target, answer);
      },
      [&](KeyspaceRequest& keyspace) {
        if (is_write(request.body)) {
          return write([&] { keyspace.rule.founders = raft.config().holders(); });
        }
        return local(
            [&](Reply& out, Verdict&) { list_keyspaces(machine.keyspaces(), keyspace, out); });
      },
      [&](OutcomeRequest& outcome) {
        if (Verdict no = denied()) return no;
        // A decided outcome is final. An open one is decided through the log.
        const OutcomeResult known = machine.outcome(outcome);
        if (known.fate == Fate::kOpen) return write();
        return local([&](Reply& out, Verdict&) { out.body = known; });
      },
      [&](HashRequest& hash) {
        return local([&](Reply& out, Verdict& no) {
          no = machine.read(hash, out.body.emplace<HashResult>());
        });
      },
      [&](DefragmentRequest&) -> Verdict {
        if (Verdict no = denied()) return no;
        if (log.is_dirty()) log.request_checkpoint();
        ctx.disk.defragment(ctx.guard([this, answer = std::move(answer)]() mutable {
          Reply out = ctx.reply();
          out.body = DefragmentResult{};
          answer(std::move(out));
        }));
        return std::nullopt;
      },
      [&]<class T>(T&) -> Verdict {
        static_assert(kTraits<T>.cp != traits::kCpLocal, "a local request needs an overload");
        if (kTraits<T>.cp == traits::kCpQuorum) return read_or_write();
        return damage.value_or(
            Refusal{Reason::kNotSupported,
                    "refused: the conflict log and write ledger exist only in AP mode"});
      }};
  return std::visit(handlers, request.body);
}

std::optional<Refusal> Engine::State::lack_of_room(const Request& request) const {
  if (machine.alarms().denies_space(machine.keyspaces().rules(), request.body)) {
    return alarm_refusal(AlarmType::kNoSpace);
  }
  if (auto no = space.write_refusal(true)) return no;
  return request.is_over_quota ? std::optional(keyspace_quota_refusal()) : std::nullopt;
}

// Sets `who`. A non-empty `invalid` is reported only to a caller that has access.
std::optional<Refusal> Engine::State::check_write(const Request& request, bool adds_data,
                                                  std::string_view invalid, Who& who) {
  if (request.request_id.size() > kRequestIdBytesMax) {
    return Refusal{Reason::kInvalid, "refused: the request ID is longer than 256 bytes"};
  }
  // If the log holds the users, access is checked when the write is applied. A caller that has not
  // logged in is refused without a log entry.
  who = access.authenticate(request.caller);
  if (config.users != nullptr || !who || !*who || Mutants::on(Mutant::kAccessCheckedWhenTaken)) {
    if (auto no = access.denied(who, request.body)) return no;
  }
  if (!invalid.empty()) return Refusal{Reason::kInvalid, std::string(invalid)};
  if (auto no = adds_data ? lack_of_room(request) : space.write_refusal(false)) return no;
  if (quorum.unavailable()) return quorum.refusal(kNotApplied);
  return std::nullopt;
}

std::optional<Refusal> Engine::State::check_linearizable_read() const {
  if (quorum.unavailable()) return quorum.refusal(quorum.read_advice());
  if (!space.paused()) return std::nullopt;
  return Refusal{Reason::kRecovering,
                 "refused: " + space.paused_text() + std::string(quorum.read_advice())};
}

void Engine::State::answer_write(Applied&& applied, Index index) {
  if (applied.id.actor != ctx.actor) return;
  stalls.on_own_write_applied();
  std::optional<Proposals::Write> write = proposals.take_applied(applied.id.sequence.value);
  if (!write) return;
  if (applied.refusal && applied.refusal->reason == Reason::kNoSpace && write->options.no_room) {
    return write->answer(ctx.refusal(*write->options.no_room));
  }
  if (applied.refusal) return write->answer(refused_by_log(*std::move(applied.refusal)));
  Reply out = ctx.reply();
  out.header.revision = applied.revision;
  out.write_id = applied.first ? applied.first : applied.id;
  if (applied.reply_too_large) {
    // No protocol can report success without the results, and `failed` would invite a retry.
    out.outcome = Outcome::kUnknown;
    out.reason = Reason::kLimitExceeded;
    out.detail =
        "the write was applied, but its results exceed the read limit or the reply limit of " +
        std::to_string(config.request_limits.reply_bytes) + " bytes. Do not retry it.";
    return write->answer(std::move(out));
  }
  out.body = std::move(applied.body);
  budget.count_reply(out);
  out.replicas_all = static_cast<int>(raft.config().voters.size());
  out.replicas_have = static_cast<int>(raft.quorum());
  if (raft.is_leader()) {
    int have = raft.log().stable() >= index ? 1 : 0;
    for (const auto& [member, progress] : raft.progress()) have += progress.match >= index;
    out.replicas_have = std::max(out.replicas_have, have);
  }
  if (write->batch_answer) return answer_batch(*write, std::move(out), applied.writes);
  if (!write->options.physical) return write->answer(std::move(out));
  compactor.hold(write->options.physical,
                 {std::move(write->answer), std::move(out), write->since, write->client_deadline});
}

void Engine::State::answer_batch(Proposals::Write& batch, Reply&& reply,
                                 std::span<AppliedWrite> writes) {
  CAPSTAN_ASSERT(writes.size() == batch.size);
  std::vector<ProposedResult> results;
  results.reserve(writes.size());
  for (AppliedWrite& write : writes) {
    budget.count_result(write.value);
    results.push_back({std::move(write.value), write.revision});
    if (write.refusal) {
      results.back().failure = std::make_unique<Reply>(refused_by_log(*std::move(write.refusal)));
    }
  }
  reply.write_id.sequence.value += batch.size - 1;
  batch.batch_answer(std::move(reply), results);
}

// The state machine does not know the names of the members that have an alarm.
Reply Engine::State::refused_by_log(Refusal why) const {
  if (why.reason == Reason::kNoSpace) why = alarm_refusal(AlarmType::kNoSpace);
  if (why.reason == Reason::kCorrupt) why = alarm_refusal(AlarmType::kCorrupt);
  return ctx.refusal(std::move(why));
}

void Engine::State::answer_member_change(const Config& applied) {
  std::optional<Proposals::Write> write = proposals.take_applied(applied);
  if (!write) return;
  stalls.on_own_write_applied();
  Reply out = ctx.reply();
  out.write_id = applied.asked;
  out.replicas_all = static_cast<int>(applied.voters.size());
  out.replicas_have = static_cast<int>(quorum_of(applied.voters.size()));
  std::vector<PeerStatus> list;
  list.reserve(applied.members.size());
  for (const Member& member : applied.members) {
    list.push_back(member_status(member, config.self, applied.is_learner(member.id)));
  }
  out.body = MemberChangeResult{write->options.member, std::move(list)};
  write->answer(std::move(out));
}

std::string Engine::State::alarm_text(const MemberAlarm& alarm) const {
  const std::string& name = members.name_of(alarm.member);
  const std::string who = name.empty() ? "an unknown member" : name;
  const bool automatic =
      machine.alarms().raised_by_itself(alarm.member, alarm.type).value_or(false);
  if (alarm.type == AlarmType::kCorrupt) {
    return automatic ? "the state of " + who +
                           " differs from the other replicas, so it refuses requests. " +
                           StateVerifier::repair_advice(who)
                     : "the CORRUPT alarm is active for " + who +
                           ": all writes are refused until it is disarmed (etcdctl alarm disarm).";
  }
  if (!automatic) {
    return "the NOSPACE alarm was raised manually for " + who +
           ": puts are refused until it is disarmed (etcdctl alarm disarm).";
  }
  return who +
         " is over its quota (--quota-backend-bytes): puts are refused. Delete keys and compact; "
         "writes then resume automatically.";
}

Refusal Engine::State::alarm_refusal(AlarmType type) const {
  std::string text;
  for (const MemberAlarm& alarm : machine.alarms().list({}, type).alarms) {
    text += (text.empty() ? "" : " ") + alarm_text(alarm);
  }
  return {type == AlarmType::kNoSpace ? Reason::kNoSpace : Reason::kCorrupt,
          "refused: " + text + " Not applied."};
}

}  // namespace capstan::cp
