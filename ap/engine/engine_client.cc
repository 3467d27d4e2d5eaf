// What clients ask of an AP node: who may ask, what waits for others or the disk, what an answer
// says.
#include <utility>

#include "ap/engine/account_replies.h"
#include "ap/engine/engine_state.h"
#include "core/api/reply_gate.h"
#include "core/util/limits.h"
#include "datatypes/request_budget.h"

namespace capstan::ap {
namespace {

// Of keys, users and roles: a repeated one of these is not done again.
bool is_done_once(const RequestBody& body) {
  return std::holds_alternative<PutRequest>(body) ||
         std::holds_alternative<DeleteRangeRequest>(body) ||
         std::holds_alternative<TxnRequest>(body) || std::holds_alternative<AuthRequest>(body);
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

void Engine::submit(Request&& request, Answer answer) {
  state_->submit(std::move(request), std::move(answer));
}

void Engine::State::submit(Request&& request, Answer answer) {
  if (std::optional<Refusal> why = denied(request.caller, request.body)) {
    Reply no = refused(why->reason, std::move(why->detail));
    finish_reply(no);
    return answer(std::move(no));
  }
  if (std::optional<ReplyBody> told = answer_accounts(request.body)) {
    Reply reply;
    reply.body = *std::move(told);
    finish_reply(reply);
    return answer(std::move(reply));
  }
  if (const auto* fates = std::get_if<FatesRequest>(&request.body)) {
    return searches.ask(*fates, [this, answer = std::move(answer)](Reply reply) mutable {
      finish_reply(reply);
      answer(std::move(reply));
    });
  }
  // The other keyspaces need logins while this replica is being rebuilt.
  const bool logs_in = replica.filling() && knows_users() &&
                       std::holds_alternative<AuthenticateRequest>(request.body);
  const auto* change = std::get_if<MemberChangeRequest>(&request.body);
  const bool exempt = change != nullptr && members.accepts_while_leaving(*change, membership);
  if (std::optional<Refusal> why = refusal(is_write(request.body) && !exempt); why && !logs_in) {
    Reply no = refused(why->reason, std::move(why->detail));
    finish_reply(no);
    return answer(std::move(no));
  }
  if (change != nullptr) return members.change(*change, membership, std::move(answer));
  if (std::holds_alternative<DefragmentRequest>(request.body) && table.bytes() > 0) {
    checkpoints_wanted = checkpoints_begun + 1;
  }
  if (const auto* session = std::get_if<SessionRequest>(&request.body)) {
    return answer_session(*session, std::move(answer));
  }
  if (is_write(request.body)) {
    std::optional<Reply> no;
    if (holds(request.body)) {
      no = refused(Reason::kRecovering,
                   "refused: these keys are switching to CP mode. Not applied; try again shortly.");
    } else if (stop != State::Stop::kNo) {
      no = refused(Reason::kShuttingDown,
                   "refused: " + config.name + " is shutting down. Not applied. Use another node.");
    } else if (std::optional<Refusal> why = disk_refusal(request.body)) {
      no = refused(why->reason, std::move(why->detail));
      if (is_done_once(request.body) && request_ids.find(request.request_id)) {
        no->outcome = Outcome::kUnknown;
        no->reason = Reason::kTimeout;
        no->detail = "unknown: an earlier attempt of this request was applied, but " + config.name +
                     " cannot confirm that it is durable.";
        if (groups.empty()) no.reset();  // it is durable
      }
    }
    if (no) {
      finish_reply(*no);
      return answer(std::move(*no));
    }
    const auto earlier =
        is_done_once(request.body) ? request_ids.find(request.request_id) : std::nullopt;
    if (earlier) {
      // The write of the first attempt stands. Its group is on disk, or ahead of this turn's.
      Reply reply;
      reply.detail = "this request was already applied";
      reply.body = answer_to_repeated(request.body);
      parked.push_back({std::move(reply), *earlier, std::move(answer)});
      return;
    }
  }
  Executed done = execute(request.body);
  for (const Want& want : done.wants) shares.want(want);
  if (!done.wrote) {
    finish_reply(done.reply);
    return answer(std::move(done.reply));
  }
  request_ids.remember(request.request_id, done.last);
  finish_reply(done.reply);
  charge_while_parked(request.caller, done.reply, answer);
  parked.push_back({std::move(done.reply), done.last, std::move(answer)});
}

std::optional<Refusal> Engine::State::refusal(bool writes) const {
  if (replica.filling()) {
    return Refusal{Reason::kRecovering, "refused: the replica on " + config.name +
                                            " was corrupted and is being rebuilt from its peers. "
                                            "Not applied. Use another node, or try again shortly."};
  }
  if (!admission.serves() && members.standing() != Standing::kRemoved) return admission_refusal();
  return members.refusal(writes);
}

std::optional<ReplyBody> Engine::State::answer_accounts(const RequestBody& body) {
  if (const auto* conflicts = std::get_if<ConflictsRequest>(&body)) {
    return ap::conflicts(replica.books(), names, *conflicts);
  }
  if (std::holds_alternative<BooksRequest>(body)) return books(replica, table, names);
  if (const auto* why = std::get_if<ExplainRequest>(&body)) {
    return explain(replica, table, names, why->key);
  }
  if (std::holds_alternative<EpisodesRequest>(body)) {
    return ap::episodes(episodes.all(table, replica), names);
  }
  return std::nullopt;
}

Reply Engine::State::too_many_wait() const {
  Reply no =
      refused(Reason::kOverloaded,
              "refused: too many clients are waiting for this node to catch up. Not applied.");
  finish_reply(no);
  return no;
}

std::string Engine::State::who_has(const VersionVector& after) const {
  for (const Member& member : present) {
    if (membership.reachable(member.id) && covers_token(replica.held_by(member.id), after)) {
      return "Use " + member.name + ", which has caught up.";
    }
  }
  return "Try again later, or use another node.";
}

void Engine::State::answer_session(const SessionRequest& request, Answer answer) {
  const std::optional<Sessions::Wish> wish = sessions.wish(request);
  if (!wish) return answer(no_token());
  if (sessions.waiting() >= kPendingRequestsMax) return answer(too_many_wait());
  auto say = [this, wish = *wish, answer = std::move(answer)](bool) mutable {
    Reply reply;
    reply.body = sessions.state(wish, config.cluster_version());
    if (!covers_token(replica.vector(), wish.after)) reply.detail = who_has(wish.after);
    finish_reply(reply);
    answer(std::move(reply));
  };
  if (request.wait <= 0 || sessions.holds(*wish)) return say(true);
  sessions.wait(*wish, now.monotonic + std::min(request.wait, kSessionWaitMax), std::move(say));
}

ReplyHeader Engine::State::header() const {
  ReplyHeader header;
  header.cluster = config.cluster;
  header.member = config.self;
  header.revision = replica.revision();
  header.term = {1};
  return header;
}

void Engine::State::finish_reply(Reply& reply) const {
  reply.header = header();
  reply.durability = disk.durability();
}

// The write is durable here. Whether it will be everywhere soon depends on who is there now.
void Engine::State::answer_write(Parked& p) {
  Reply& reply = p.reply;
  if (!p.dot) return p.answer(std::move(reply));  // about members
  reply.write_id = p.dot;
  reply.replicas_all = reply.replicas_have = 1;
  std::string missing;
  for (const Member& member : present) {
    if (member.id == config.self || !members.counts(member.id)) continue;
    ++reply.replicas_all;
    if (replica.held_by(member.id).covers(p.dot)) ++reply.replicas_have;
    if (!membership.reachable(member.id)) missing += (missing.empty() ? "" : " ") + member.name;
  }
  if (!missing.empty()) {
    reply.outcome = Outcome::kOkLocal;
    reply.detail = "ok (local) " + names.id(p.dot) + ", on " + std::to_string(reply.replicas_have) +
                   " of " + std::to_string(reply.replicas_all) + " replicas; " + missing +
                   " unreachable for " +
                   seconds_text(static_cast<Micros>(membership.alone_ticks()) * kTick);
  } else if (reply.detail.empty()) {
    reply.detail.append("ok ").append(names.id(p.dot));
  }
  p.answer(std::move(reply));
}

std::unique_ptr<WatchStream> Engine::watch(WatchOptions options) {
  return state_->open_watches(std::move(options));
}

}  // namespace capstan::ap
