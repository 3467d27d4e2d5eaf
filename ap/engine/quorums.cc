#include "ap/engine/quorums.h"

#include <algorithm>

#include "ap/engine/mutants.h"
#include "core/util/check.h"

namespace capstan::ap {
namespace {

constexpr std::uint64_t kQuorumResendTicks = 10, kQuorumProbeTicks = 100, kOpeningTicks = 300;
constexpr std::size_t kUnmergedVotesMax = 64;
// The interval grows with each kQuorumPollPeers peers, so that the rate of probes is constant.
constexpr std::uint64_t kQuorumPollTicks = 25, kQuorumPollPeers = 4;

}  // namespace

void Quorums::start(const Table& table, const Recovered& recovered) {
  state_.load(table);
  actor_ = replica_.actor();
  if (!recovered.impaired.empty() || replica_.filling()) note_loss();
  started_empty_ = recovered.fresh && !state_.rebuilt();
}

void Quorums::set_contents(bool lacks_data, bool founded) {
  if (std::exchange(lacks_data_, lacks_data) == lacks_data) return;
  if (lacks_data) return note_loss();
  if (std::exchange(started_empty_, false) && founded) state_.set_rebuilt(false);
}

void Quorums::set_connected(MemberId peer, bool connected) {
  std::erase(connected_, peer);
  if (connected) connected_.push_back(peer);
}

void Quorums::note_loss() {
  state_.set_rebuilt(true);
  rebuild_ = {};
  has_announced_ = false;
}

// ---- Counting -----------------------------------------------------------------------------------

// A joining member of an older release does not obey Q5.
bool Quorums::ignores_joiners() const {
  return replica_.cluster_version() >= ClusterVersion::k4 && !mutants::joiner_blocks_quorum;
}

bool Quorums::is_enough(ConsistencyLevel level, const auto& ballot_of) const {
  CAPSTAN_ASSERT(level == ConsistencyLevel::kQuorum || level == ConsistencyLevel::kAll);
  std::size_t in_favour = 0, against = unsettled_;
  ++(state_.rebuilt() || members_.standing() == Standing::kJoining ? against : in_favour);
  bool unanimous = true;
  bool counts_leaver = in_favour == 1 && members_.standing() == Standing::kLeaving;
  for (const auto& [id, voter] : voters_) {
    const auto [confirms, intact] = ballot_of(id, voter);
    unanimous = unanimous && confirms;
    if (voter.joining && ignores_joiners()) continue;
    if (!confirms || !intact) ++against;
    if (!confirms || !intact || voter.joining) continue;
    const GroupMember* member = members_.group().find(id);
    const bool leaves = member != nullptr && member->standing == Standing::kLeaving &&
                        !mutants::leavers_form_quorum;
    if (!leaves || !std::exchange(counts_leaver, true)) ++in_favour;  // Q6
  }
  return unanimous || (level == ConsistencyLevel::kQuorum && in_favour > against);
}

bool Quorums::is_reachable(ConsistencyLevel level) const {
  return is_enough(level, [&](MemberId id, const Voter& voter) {
    const bool is_opening = ticks_ < kOpeningTicks && !membership_.silent_ticks(id) &&
                            std::ranges::count(connected_, id) > 0 &&
                            !mutants::opening_peer_unreachable;
    return Ballot{membership_.direct(id) || is_opening,
                  !voter.is_rebuilt() || mutants::rebuilt_peer_awaited};
  });
}

bool Quorums::reaches_rebuilt_peer() const {
  return std::ranges::any_of(voters_, [&](const auto& at) {
    return at.second.is_rebuilt() && membership_.direct(at.first);
  });
}

std::optional<std::string> Quorums::shortage(ConsistencyLevel level) {
  follow_members();
  // Such a node may not know which group owns a key.
  if (lacks_data_ || silent_) return "has not fetched the cluster's data yet";
  if (is_reachable(level)) return std::nullopt;
  std::size_t reached = 1, total = 1;
  for (const auto& [id, voter] : voters_) {
    if (voter.joining && level == ConsistencyLevel::kQuorum && ignores_joiners()) continue;
    ++total;
    reached += membership_.direct(id) ? 1U : 0U;
  }
  std::string text =
      "reaches " + std::to_string(reached) + " of " + std::to_string(total) + " replicas";
  if (level == ConsistencyLevel::kAll) return text;
  if (state_.rebuilt() || reaches_rebuilt_peer()) {
    text += ", and a rebuilt replica counts only after it has synced with an intact majority";
  }
  if (std::ranges::count(members_.group().all(), Standing::kLeaving, &GroupMember::standing) > 1) {
    text += ", and only one leaving member counts";
  }
  if (unsettled_ > 0) text += ", and a removed member still counts towards the total";
  return text;
}

std::uint64_t Quorums::join_round(const VersionVector& writes) {
  is_joined_ = true;
  wanted_.join(writes);
  return mutants::quorum_round_reused ? std::max<std::uint64_t>(round_, 1) : round_ + 1;  // Q1
}

int Quorums::confirms_write(ConsistencyLevel level, std::uint64_t round,
                            const VersionVector& writes) const {
  // A removed replica has no peers.
  if (replica_.durable_group_hash() != replica_.group_hash() ||
      members_.standing() == Standing::kRemoved || !replica_.durable_vector().covers(writes)) {
    return 0;
  }
  int holders = 1;
  const auto ballot_of = [&](MemberId, const Voter& voter) {
    const bool holds = voter.latest.round >= round &&
                       (voter.latest.durable.covers(writes) || mutants::quorum_write_unconfirmed);
    holders += holds ? 1 : 0;
    return Ballot{holds, voter.latest.intact};
  };
  if (mutants::all_writes_majority) level = ConsistencyLevel::kQuorum;
  return is_enough(level, ballot_of) ? holders : 0;
}

int Quorums::holders(const Dot& write, std::uint64_t round) const {
  const auto has_only_voted = [&](const auto& at) {
    const QuorumVote& vote = at.second.latest;
    return vote.round >= round && vote.durable.covers(write) &&
           !replica_.held_by(at.first).covers(write);
  };
  return replica_.holders(write) + static_cast<int>(std::ranges::count_if(voters_, has_only_voted));
}

// ---- Messages -----------------------------------------------------------------------------------

// While a member is unreachable, shortage() depends on which peers are intact. Only votes say that.
void Quorums::tick() {
  ++ticks_;
  const auto reached = static_cast<std::size_t>(
      std::ranges::count_if(voters_, [&](const auto& at) { return membership_.direct(at.first); }));
  const bool has_changed = std::exchange(reached_, reached) != reached;
  if (reached == 0 || reached == voters_.size() || mutants::rebuilt_peers_unpolled ||
      replica_.cluster_version() < ClusterVersion::k3) {
    return;
  }
  const std::uint64_t interval =
      kQuorumPollTicks * std::max<std::uint64_t>(reached / kQuorumPollPeers, 1);
  if (has_changed || ticks_ - sent_at_ >= interval) join_round();
}

void Quorums::receive(MemberId from, QuorumProbe probe) {
  Probed& known = probes_[from];
  if (known.probe.origin != probe.origin || known.probe.round < probe.round) {
    known = {std::move(probe), ticks_};
  }
}

void Quorums::receive(MemberId from, QuorumVote vote) {
  follow_members();
  const auto at = voters_.find(from);
  if (at == voters_.end() || vote.origin != actor_ || vote.round > round_ ||
      vote.group != replica_.group_hash()) {  // Q2
    return;
  }
  Voter& voter = at->second;
  if (vote.round < voter.latest.round) return;
  if (vote.intact != voter.latest.intact) voter = {voter.joining};
  if (vote.round > voter.latest.round) {
    if (voter.unmerged.size() == kUnmergedVotesMax) voter.unmerged.pop_back();
    voter.unmerged.push_back(vote);
    has_unmerged_ = true;
  } else if (voter.latest.durable.covers(vote.durable)) {
    return;
  }
  voter.latest = std::move(vote);
}

std::vector<std::pair<MemberId, Body>> Quorums::take_messages() {
  std::vector<std::pair<MemberId, Body>> out;
  const VersionVector& durable = replica_.durable_vector();
  for (auto at = probes_.begin(); at != probes_.end();) {
    auto& [from, asked] = *at;
    const bool ignores =
        silent_ || (std::ranges::count(excluded_, from) > 0 && !mutants::excluded_member_confirmed);
    if (!ignores && asked.told != durable) {
      asked.told = durable;
      out.emplace_back(from, QuorumVote{asked.probe.origin, asked.probe.round,
                                        replica_.durable_group_hash(), !state_.rebuilt(), durable});
    }
    const bool is_over =
        ignores || durable.covers(asked.probe.wanted) || ticks_ - asked.tick > kQuorumProbeTicks;
    at = is_over ? probes_.erase(at) : std::next(at);
  }
  // A recovery lasts as long as its transfer, so its probes back off and leave the link to that.
  const bool is_urgent = is_awaited_ || mutants::recovery_polls_unpaced;
  const std::uint64_t interval =
      is_urgent ? kQuorumResendTicks
                : std::clamp((ticks_ - joined_at_) / 8, kQuorumResendTicks, kQuorumProbeTicks);
  const bool repeats = (is_awaited_ || is_polling_) && ticks_ - sent_at_ >= interval;
  is_awaited_ = is_polling_ = false;
  if (silent_ || (!is_joined_ && !repeats)) return out;
  if (std::exchange(is_joined_, false)) joined_at_ = ticks_;
  sent_at_ = ticks_;
  ++round_;
  has_unmerged_ = has_unmerged_ || voters_.empty();
  for (const auto& [id, voter] : voters_) {
    if (membership_.direct(id)) out.emplace_back(id, QuorumProbe{actor_, round_, wanted_});
  }
  return out;
}

// ---- Following the replica ----------------------------------------------------------------------

void Quorums::follow_members() {
  if (std::exchange(members_version_, members_.version()) == members_.version()) return;
  voters_.clear();  // Q2
  for (const MemberId peer : members_.peers()) voters_[peer].joining = !members_.counts(peer);
  unsettled_ = state_.unsettled_removals(members_.group());
  rebuild_ = removals_ = {};
}

// A peer can lose writes that it has reported, so a later vote can be covered first.
void Quorums::merge_votes() {
  using enum ConsistencyLevel;
  has_unmerged_ = false;
  std::vector<std::uint64_t> rounds{round_};
  for (auto& [id, voter] : voters_) {
    auto& votes = voter.unmerged;
    const auto newest = std::find_if(votes.rbegin(), votes.rend(), [&](const QuorumVote& vote) {
      return replica_.vector().covers(vote.durable) || mutants::quorum_read_unmerged;
    });
    if (newest != votes.rend()) voter.merged_round = newest->round;
    votes.erase(votes.begin(), newest.base());
    has_unmerged_ = has_unmerged_ || !votes.empty();
    if (voter.merged_round != rounds.back()) rounds.push_back(voter.merged_round);
  }
  for (const std::uint64_t round : rounds) {
    const auto ballot_of = [round](MemberId, const Voter& voter) {
      return Ballot{voter.merged_round >= round, voter.latest.intact};
    };
    for (const ConsistencyLevel level : {kQuorum, kAll}) {
      if (!confirms_read(level, round) &&
          is_enough(mutants::all_reads_majority ? kQuorum : level, ballot_of)) {
        read_rounds_[level == kAll] = round;
      }
    }
  }
}

// Returns true when the recovery is complete.
bool Quorums::advance(Recovery& recovery, ConsistencyLevel level) {
  if (!recovery.fetched && recovery.round != 0 && confirms_read(level, recovery.round)) {
    recovery.fetched = replica_.vector();
  }
  if (recovery.fetched) return replica_.durable_vector().covers(*recovery.fetched);
  if (!is_reachable(level)) return false;
  if (recovery.round == 0) recovery.round = join_round();
  is_polling_ = true;
  return false;
}

// Q3. The replica must be filled before it announces, so that it knows its own latest record.
void Quorums::recover() {
  using enum ConsistencyLevel;
  const bool is_filled = !lacks_data_ && !replica_.filling();
  if (!has_announced_ && is_filled && members_.standing() == Standing::kMember &&
      !is_reachable(kAll) && is_reachable(kQuorum) && members_.known_to_any() &&
      !mutants::rebuild_needs_all) {
    if (!mutants::rebuild_unannounced) members_.announce_rebuild();
    follow_members();
    has_announced_ = true;
  }
  if (advance(rebuild_, has_announced_ ? kQuorum : kAll) && is_filled) state_.set_rebuilt(false);
}

void Quorums::update() {
  follow_members();
  const bool is_joining =
      members_.standing() == Standing::kJoining && !mutants::joiner_recovers_early;
  if (is_joining) note_loss();  // Q5
  // A replica changes its actor when it finds that its data directory is an old copy.
  if (std::exchange(actor_, replica_.actor()) != replica_.actor()) note_loss();
  if (has_unmerged_ && replica_.durable_group_hash() == replica_.group_hash()) merge_votes();
  if ((state_.rebuilt() || unsettled_ > 0) && replica_.cluster_version() >= ClusterVersion::k3) {
    if (state_.rebuilt() && !is_joining) recover();
    if (unsettled_ > 0 && advance(removals_, ConsistencyLevel::kQuorum)) {
      state_.settle_removals(members_.group());  // Q4
      unsettled_ = 0;
    }
  }
  if (round_ > 0 && reaches_rebuilt_peer()) is_polling_ = true;  // to learn of its recovery
  state_.store(replica_);
}

}  // namespace capstan::ap
