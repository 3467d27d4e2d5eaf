// Read rounds: proof that we were the leader at some moment after the read arrived. [Diss §6.4]
//
// Rounds overlap, so a read never waits for one that began before it arrived. Rounds are numbered
// per term and never reused; a round's index is the commit index when it begins, after its last
// read has joined. An acknowledgement of a later round confirms an earlier one, never the other
// way.
//
// The rounds in flight are limited, so that reads cannot flood a slow link. A follower that is far
// behind the quorum learns of the rounds only from the periodic heartbeats.
#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "cp/raft/raft.h"

namespace capstan::cp {
namespace {

constexpr std::size_t kUnconfirmedRoundsMax = 16, kUnansweredRoundsMax = 24;

}  // namespace

Round Raft::join_read_round() {
  CAPSTAN_ASSERT(is_leader());
  joined_ = next(round_);
  return joined_;
}

void Raft::start_round() {
  if (joined_ <= round_) return;
  const bool is_limited = !Mutants::on(Mutant::kReadRoundsUnlimited);
  if (is_limited && unconfirmed_.size() >= kUnconfirmedRoundsMax) return;
  // Until an entry of our term is committed we do not know what is. [Raft §8]
  if (!established() && !Mutants::on(Mutant::kReadBeforeFirstCommit)) return;
  round_ = joined_;
  if (round_ == Round{1} || !Mutants::on(Mutant::kRoundIndexStale)) round_index_ = commit_;
  unconfirmed_.emplace_back(round_, round_index_);
  if (Mutants::on(Mutant::kRoundReused)) {
    for (auto& [member, progress] : progress_) progress.acked_round = {};
  }
  for (auto& [member, progress] : progress_) {
    if (is_limited && round_.value > progress.acked_round.value + kUnansweredRoundsMax) continue;
    send_heartbeat(member, progress);
  }
  confirm_round();
}

bool Raft::round_acknowledged(Round round) const {
  const Round wanted = Mutants::on(Mutant::kRoundReused) ? Round{1} : round;
  return has_quorum(config(), [&](MemberId voter) {
    if (voter == options_.self) return true;
    const Progress& progress = progress_.at(voter);
    return progress.counts && progress.acked_round >= wanted;
  });
}

void Raft::confirm_round() {
  for (; !unconfirmed_.empty() && round_acknowledged(unconfirmed_.front().first);
       unconfirmed_.pop_front()) {
    reads_ = unconfirmed_.front();
  }
}

}  // namespace capstan::cp
