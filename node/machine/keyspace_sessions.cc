#include "node/machine/keyspace_sessions.h"

#include <algorithm>
#include <climits>
#include <optional>

#include "ap/wire/packed.h"
#include "core/util/coding.h"
#include "core/util/limits.h"
#include "core/util/shell_word.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

// Of a keyspace that has returned to the log.
bool is_in_cut(const SwitchProof& proof, const VersionVector& seen) {
  Reader in(proof.copies.front().vector);
  return ap::covers_token(ap::read_vector(in), seen);
}

}  // namespace

// One question to each group.
struct KeyspaceSessions::Round {
  Asked asked;
  std::size_t open;
  SessionResult all;
  std::string why_not;
  ap::Token token = {};
  std::optional<Reply> refusal = {};

  void take(const Reply& reply) {
    const auto* part = std::get_if<SessionResult>(&reply.body);
    if (part == nullptr) {
      refusal = refused(reply.reason, reply.detail);
      refusal->lacks_leader = reply.lacks_leader;
      return;
    }
    if (why_not.empty()) why_not = reply.detail;
    all.holds = all.holds && part->holds;
    all.replicas = std::min(all.replicas, part->replicas);
    all.age = std::max(all.age, part->age);
    token.seen.merge(ap::read_token(part->token)->seen);
  }
};

void KeyspaceSessions::begin(SessionRequest wish, Groups groups, const Caller& caller,
                             Answer answer) {
  std::optional<ap::Token> after = ap::read_token(wish.after);
  if (!after) return answer(ap::no_token());
  // With outdated rules, a request for AP keys can turn out to read CP keys.
  const cp::Engine* log = table_.log();
  const bool is_outdated = log != nullptr ? after->known > log->keyspaces().last_epoch()
                                          : !mutants::token_cut_without_log;
  if ((groups == Groups::kOfToken && !is_outdated) || mutants::cp_session_ignored) {
    after->cp_revision = {};
  }
  const Micros until = now() + std::min(wish.wait, kSessionWaitMax);
  advance({std::move(wish), groups, *std::move(after), caller, until, std::move(answer)});
}

void KeyspaceSessions::submit_after(Request&& request, Mode mode, Answer answer) {
  const Micros wait = request.timeout > 0 ? std::min(request.timeout, kSessionWaitMax) : kSecond;
  SessionRequest wish{.after = std::exchange(request.after, {}), .wait = wait};
  const Caller caller = request.caller;
  const bool reads_log = mode == Mode::kCp && !is_write(request.body);
  begin(
      std::move(wish), reads_log ? Groups::kOfTokenAndCp : Groups::kOfToken, caller,
      [this, wait, request = std::move(request), answer = std::move(answer)](Reply&& said) mutable {
        const auto* session = std::get_if<SessionResult>(&said.body);
        if (session == nullptr) return answer(std::move(said));
        if (session->holds) return submit_(std::move(request), std::move(answer));
        answer(refused(Reason::kStale, "refused: " + config_.name +
                                           " did not catch up with the session token within " +
                                           seconds_text(wait) + ". Not applied. " + said.detail));
      });
}

std::string KeyspaceSessions::advanced(const std::string& after, const Reply& reply,
                                       const ap::Engine* replica) const {
  ap::Token token = ap::read_token(after).value_or(ap::Token());
  if (mutants::token_not_advanced) return ap::token_text(token);
  Epoch group = reply.epoch;
  if (const cp::Engine* log = table_.log()) {
    const KeyspaceRule* rule = table_.rule(reply.epoch);
    if (rule != nullptr && rule->within) group = rule->within;
    token.known = std::max(token.known, log->keyspaces().last_epoch());
    if (reply.mode == Mode::kCp) token.cp_revision = std::max(token.cp_revision, log->revision());
    // The writes of a group that has ended are part of all later states.
    std::erase_if(token.seen, [&](const auto& part) {
      return std::ranges::none_of(table_.rules().all(), [&](const KeyspaceRule& each) {
        return each.epoch == part.first || each.proof.from == part.first;
      });
    });
  }
  if (replica != nullptr) token.seen[group] = replica->session_vector();
  return ap::token_text(token);
}

// A node that is starting reads the rules from its own log, so even a request without a wait waits.
bool KeyspaceSessions::can_advance(const ap::Token& after, Micros until) const {
  const cp::Engine* log = table_.log();
  return (log == nullptr || log->knows_keyspaces()) && (now() >= until || lacking(after).empty());
}

void KeyspaceSessions::wait(Asked asked) {
  const auto kept = std::make_shared<Asked>(std::move(asked));
  const auto is_over = [this, kept](const Request&) {
    return can_advance(kept->after, kept->until);
  };
  const Refusal timeout{Reason::kRecovering,
                        "refused: " + config_.name + " has not loaded the keyspace list yet."};
  waits_.add({}, std::move(kept->answer), {is_over, kSessionWaitMax, timeout},
             [this, kept](Request&&, Answer answer) {
               kept->answer = std::move(answer);
               advance(std::move(*kept));
             });
}

void KeyspaceSessions::advance(Asked asked) {
  if (!can_advance(asked.after, asked.until)) return wait(std::move(asked));
  std::string why_not = lacking(asked.after);
  std::vector<Epoch> epochs;
  for (const KeyspaceRule& rule : table_.rules().all()) {
    if (rule.mode == Mode::kAp && !rule.within) epochs.push_back(rule.epoch);
  }
  SessionResult all{.token = {}, .replicas = INT_MAX};
  if (asked.groups >= Groups::kOfToken) {
    std::erase_if(epochs, [&](Epoch epoch) { return !asked.after.seen.contains(epoch); });
  } else if (was_left_out()) {
    all.replicas = 1;
  } else if (epochs.empty()) {  // a majority has what the log acknowledges; of more nobody hears
    all.replicas = static_cast<int>(table_.log()->raft().quorum());
    asked.until = now();
  }
  all.holds = why_not.empty() && asked.wish.replicas <= all.replicas;
  asked.wish.wait = asked.until - now();
  Request question;
  question.body = asked.wish;
  question.caller = asked.caller;
  const auto round =
      std::make_shared<Round>(std::move(asked), epochs.size(), std::move(all), std::move(why_not));
  if (epochs.empty()) return finish(*round);
  for (const Epoch epoch : epochs) {
    question.epoch = epoch;
    submit_(Request(question), [this, round](Reply&& reply) {
      round->take(reply);
      if (--round->open == 0) finish(*round);
    });
  }
}

void KeyspaceSessions::finish(Round& round) {
  // Before its time a group says no only if it is over; and who was left out tells the log soon.
  const bool rules_changed = round.refusal ? round.refusal->reason == Reason::kWrongEpoch
                                           : !round.all.holds && now() < round.asked.until;
  if (rules_changed) return wait(std::move(round.asked));
  if (round.refusal) return round.asked.answer(*std::move(round.refusal));
  if (const cp::Engine* log = table_.log()) {
    round.token.known = log->keyspaces().last_epoch();
    if (round.asked.groups == Groups::kAllAndCp) round.token.cp_revision = log->revision();
  }
  round.all.token = ap::token_text(round.token);
  Reply reply;
  reply.detail = std::move(round.why_not);
  reply.body = std::move(round.all);
  round.asked.answer(std::move(reply));
}

// And has yet to tell the log of writes that may be nowhere else.
bool KeyspaceSessions::was_left_out() const {
  return std::ranges::any_of(table_.rules().all(), [this](const KeyspaceRule& rule) {
    return rule.mode == Mode::kCp && std::ranges::count(rule.without, config_.self) > 0;
  });
}

// Why the token cannot hold here, whatever the groups have, and the way out; empty: it can.
std::string KeyspaceSessions::lacking(const ap::Token& token) const {
  constexpr const char* kBehind =
      "The node has not yet applied a keyspace change; retry later or use another node.";
  const cp::Engine* log = table_.log();
  if (log == nullptr) return token.known > config_.epoch ? kBehind : "";
  const cp::Keyspaces& keyspaces = log->keyspaces();
  if (token.known > keyspaces.last_epoch()) return kBehind;
  if (token.cp_revision > log->revision()) return "Try again later, or use another node.";
  for (const KeyspaceRule& rule : keyspaces.rules().all()) {
    if (token.seen.contains(rule.leaving)) return kBehind;
    const auto seen = token.seen.find(rule.proof.from);
    const bool aside =
        rule.mode == Mode::kCp && (!rule.without.empty() || keyspaces.parked(rule) > 0);
    if (aside && seen != token.seen.end() && !is_in_cut(rule.proof, seen->second)) {
      return "Some writes of this session are orphaned because \"" + rule.prefix +
             "\" switched to CP mode without a member: capstan keyspace orphans " +
             (rule.prefix.empty() ? "--default" : quoted_for_shell(rule.prefix));
    }
  }
  return {};
}

}  // namespace capstan::node
