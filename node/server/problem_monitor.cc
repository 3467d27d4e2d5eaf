#include "node/server/problem_monitor.h"

#include <algorithm>
#include <iterator>
#include <optional>

#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "cp/raft/quorum.h"
#include "node/config/terminal.h"

namespace capstan::node {
namespace {

constexpr Micros kProblemDelay = kSecond;
constexpr Micros kProblemReminder = 600 * kSecond;
constexpr Micros kCertificateCheckInterval = 5 * kSecond;
constexpr std::size_t kCausesPerRefusal = 2;

// An unreachable voter is expected to return with its data, unless it is no member any more.
std::vector<std::string> lost_majority(const Machine& machine, const std::vector<Member>& members) {
  if (machine.log() == nullptr || machine.log()->raft().leader()) return {};
  const cp::Raft& raft = machine.log()->raft();
  const auto is_intact = [&](MemberId voter) {
    if (voter == raft.self()) return raft.standing() != cp::Standing::kImpaired;
    if (raft.connected(voter)) return raft.standing_of(voter) != cp::Standing::kImpaired;
    return std::ranges::count(members, voter, &Member::id) > 0;
  };
  cp::Config config = raft.config();
  // A node that has joined on an empty disk takes all other members for the voters. It may be a
  // voter too, which matters only if an intact member answers and is no leader.
  if (!raft.config_index() && !config.is_voter(raft.self())) {
    const auto answers = [&](MemberId voter) { return raft.connected(voter) && is_intact(voter); };
    if (std::ranges::none_of(config.voters, answers)) return {};
    config.voters.insert(std::ranges::lower_bound(config.voters, raft.self()), raft.self());
  }
  if (cp::has_quorum(config, is_intact)) return {};
  std::vector<std::string> names;
  for (const MemberId voter : config.voters) {
    if (is_intact(voter)) continue;
    const Member* member = config.record(voter);
    names.push_back(voter == raft.self() ? machine.config().engine.name
                    : member != nullptr  ? member->name
                                         : id_text(voter));
  }
  std::ranges::sort(names);
  return names;
}

std::string with_cause(std::string symptom, const std::string& cause) {
  if (!symptom.empty()) symptom += symptom.ends_with('.') ? " " : ". ";
  return symptom + "Cause: " + cause;
}

}  // namespace

void ProblemMonitor::observe(const ServeConfig& config, const Machine& machine,
                             net::PeerTransport& links) {
  const Now now = machine.now();
  if (now.monotonic >= next_certificate_check_) {
    next_certificate_check_ = now.monotonic + kCertificateCheckInterval;
    certificates_.clear();
    for (const auto& tls : {config.client_tls, config.peer_tls}) {
      if (tls) std::ranges::copy(tls->expiries(), std::back_inserter(certificates_));
    }
  }
  const auto catalog = machine.catalog();
  Observations seen{.name = config.name,
                    .advertised = links.advertised(),
                    .listeners = separated_by(", ", config.listen_peer,
                                              [](const HostPort& at) { return to_text(at); }),
                    .own_address = links.own_address(),
                    .expects_peers = config.has_join_list || catalog->members().size() > 1,
                    .election_timeout = machine.log() != nullptr ? config.election_timeout : 0,
                    .lost_majority = lost_majority(machine, catalog->members()),
                    .has_lost_log = machine.log() != nullptr &&
                                    machine.log()->raft().standing() == cp::Standing::kImpaired,
                    .certificates = certificates_,
                    .wall = now.wall};
  for (const Member& member : catalog->members()) {
    const std::optional<PeerUrls> at = peer_urls_of(member.peer);
    const bool has_fault = links.faults().drops_in(member.id, now.monotonic) ||
                           links.faults().drops_out(member.id, now.monotonic);
    if (member.id == config.self || !at || has_fault) continue;
    seen.peers.push_back(
        {member.name.empty() ? "the new member" : member.name, *at, links.state(member.id)});
  }
  keep_lasting(diagnose(seen), now.monotonic);

  outage_text_.clear();
  const std::size_t most = has_lost_majority() ? 1 : kCausesPerRefusal;
  for (std::size_t i = 0; i < std::min(problems_.size(), most); ++i) {
    if (problems_[i].cause == ProblemCause::kCertificateExpiring) break;
    outage_text_ += (i == 0 ? "" : " ") + problems_[i].text();
  }
}

void ProblemMonitor::keep_lasting(std::vector<Diagnosis> found, Micros now) {
  const auto before = std::exchange(times_, {});
  problems_.clear();
  for (Diagnosis& problem : found) {
    const std::pair key(problem.cause, problem.subject);
    Times& times = times_[key] = before.contains(key) ? before.at(key) : Times{now, now};
    if (now - times.since < kProblemDelay) continue;
    // The transport logs a mismatch itself, because it may concern a stranger.
    if (now >= times.next_log && problem.cause != ProblemCause::kPeerMismatch) {
      times.next_log = now + kProblemReminder;
      trace(Level::kWarn, kProblemCauseNames.at(std::to_underlying(problem.cause)), problem.text());
    }
    problems_.push_back(std::move(problem));
  }
}

void ProblemMonitor::explain(Reply& reply) const {
  const bool is_outage = reply.reason == Reason::kNoQuorum || reply.reason == Reason::kNoLeader ||
                         reply.reason == Reason::kRecovering;
  if (!is_outage || !explains_refusals()) return;
  // The engine's own text would advise the client to wait.
  const bool is_final =
      has_lost_majority() && reply.outcome == Outcome::kFailed && reply.reason != Reason::kNoQuorum;
  reply.detail = with_cause(is_final ? "refused: no leader. Not applied." : std::move(reply.detail),
                            outage_text_);
}

void ProblemMonitor::explain(net::Health& health, bool for_status) const {
  for (net::HealthCheck& check : health.checks) {
    if (check.ok || (check.name != "quorum" && check.name != "open")) continue;
    if (has_lost_majority()) {
      check.detail = outage_text_;
    } else if (explains_refusals() && !for_status) {
      check.detail = with_cause(std::move(check.detail), outage_text_);
    }
  }
  const auto fatal = std::ranges::find(problems_, true, &Diagnosis::fails_readiness);
  if (fatal == problems_.end()) return;
  health.checks.push_back({"reachable", false, fatal->text()});
  health.ready = false;
}

// etcd's tools take a node with an error for unhealthy, so the failure of a peer is a warning.
void ProblemMonitor::explain(StatusResult& status) const {
  for (const Diagnosis& problem : problems_) {
    if (problem.cause == ProblemCause::kPeerMismatch) continue;  // the status has every mismatch
    const bool is_error = problem.fails_readiness || problem.cause == ProblemCause::kMajorityLost;
    (is_error ? status.errors : status.warnings).push_back(problem.text());
  }
}

}  // namespace capstan::node
