// Standing: who may be counted. The story and the argument are in raft.h.
#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "cp/raft/mutants.h"
#include "cp/raft/raft.h"

namespace capstan::cp {

void Raft::set_standing(Standing standing) {
  hard_.standing = standing;
  hard_changed_ = true;
  const auto at = std::ranges::lower_bound(hard_.roll, options_.self, {}, &RollEntry::member);
  if (at != hard_.roll.end() && at->member == options_.self) {
    at->life = hard_.life;
  } else {
    hard_.roll.insert(at, {options_.self, hard_.life});
  }
}

// Lives of one disk are ordered; of two disks, the one we hear of now is the one that lives.
void Raft::learn(MemberId member, const Actor& life) {
  if (hard_.standing == Standing::kFresh || member == options_.self) return;
  if (hard_.marks.is_replaced(life)) return;
  const auto at = std::ranges::lower_bound(hard_.roll, member, {}, &RollEntry::member);
  if (at != hard_.roll.end() && at->member == member) {
    if (at->life.node == life.node && at->life.incarnation >= life.incarnation) return;
    at->life = life;
  } else {
    hard_.roll.insert(at, {member, life});
  }
  hard_changed_ = true;
}

void Raft::on_hello(MemberId from, Term term, const Hello& hello) {
  hellos_[from] = hello;
  if (hard_.standing == Standing::kFresh) {
    hello_terms_[from] = term;
    return try_form();
  }
  if (hello.standing == Standing::kFresh) {
    now_.push_back({from, {hard_.term, this->hello()}});  // so that it learns where it stands
  } else {
    learn(from, hello.life);
  }
  const auto at_leader = progress_.find(from);
  if (at_leader == progress_.end()) return;  // we do not lead, or it is no member
  Progress& progress = at_leader->second;
  progress.counts = hello.standing == Standing::kNormal;
  if (hello.standing != Standing::kImpaired) return;
  const auto [at, first] = announced_.emplace(from, hello.life);
  if (!first && at->second == hello.life) return;
  at->second = hello.life;
  // What it acknowledged in another life it may have no more.
  progress.match = {};
  progress.to_probe(next(log_.last_index()));
  progress.verify = true;
}

// The member takes a new incarnation. Peers hear of it before it is durable, and after a crash in
// between the fresh disk must not look like the one that the cluster was formed with.
void Raft::join_as_non_voter() {
  const bool restored = is_fresh_from_backup();
  hard_.life = options_.life;
  set_standing(Standing::kImpaired);
  say("impaired", std::string("started on ") + (restored ? "a restored" : "an empty") +
                      " data directory; catching up as a non-voter");
}

void Raft::try_form() {
  if (hard_.standing != Standing::kFresh) return;
  const bool restored = is_fresh_from_backup();
  Roll roll;
  std::size_t non_voters = 0;
  bool is_unknown = false;
  if (is_voter(options_.self)) roll.push_back({options_.self, hard_.life});
  for (const auto& [voter, hello] : hellos_) {
    const bool fresh = hello.standing == Standing::kFresh;
    // The cluster may have replaced every member of the first list.
    const bool listed = is_voter(voter);
    if (!listed &&
        (hello.standing != Standing::kNormal || Mutants::on(Mutant::kFirstListRequired))) {
      continue;
    }
    // Empty disks could elect a leader without the backup. They become non-voters first.
    if (fresh && restored && hello.roll.empty()) continue;
    const Actor* us = find_life(hello.roll, options_.self);
    // Such a non-voter has seen no election since the backup. Neither has a disk that release 0.2.0
    // has just restored, although it starts as a voter, or one that was damaged before any
    // election.
    const bool damaged =
        hello.standing == Standing::kImpaired && !Mutants::on(Mutant::kDamagedFounderAwaited);
    const bool unused = (restored || damaged) && us == nullptr &&
                        hello_terms_.at(voter) <= log_.base().term &&
                        hello.own.committed <= log_.base().index;
    if (listed && (unused || (fresh && restored != hello.roll.empty()))) {
      roll.push_back({voter, hello.life});
      if (hello.standing == Standing::kImpaired) ++non_voters;
      continue;
    }
    if (us == nullptr && hello.standing == Standing::kImpaired) continue;  // it may have lost us
    if (us != nullptr && *us == hard_.life) {
      hard_.roll = hello.roll;  // formed with this very disk, while we were slow to hear
      set_standing(Standing::kNormal);
      campaign_soon({});
      return say("formed", "this data directory took part in the cluster bootstrap");
    }
    is_unknown = us == nullptr && !fresh && !restored && is_voter(options_.self) &&
                 !Mutants::on(Mutant::kJoinerImpairsFounder);
    if (!is_unknown) return join_as_non_voter();
  }
  if (is_unknown) {
    if (!unknown_since_tick_) unknown_since_tick_ = tick_;
    const bool has_heard_all = std::ranges::all_of(config().voters, [this](MemberId voter) {
      return voter == options_.self || hellos_.contains(voter);
    });
    if (has_heard_all || tick_ - *unknown_since_tick_ >= kRestoreWaitTicks) join_as_non_voter();
    return;
  }
  const bool has_all = roll.size() == config().voters.size();
  if (!restored || 2 * (roll.size() - non_voters) <= config().voters.size()) {
    restored_majority_tick_.reset();
  } else if (!restored_majority_tick_) {
    restored_majority_tick_ = tick_;
  }
  const std::uint64_t wait = Mutants::on(Mutant::kRestoredMajorityHurries) ? 0 : kRestoreWaitTicks;
  const bool has_waited = restored_majority_tick_ && tick_ - *restored_majority_tick_ >= wait;
  if (!(has_all || has_waited) || !is_voter(options_.self)) return;
  std::ranges::sort(roll, {}, &RollEntry::member);
  hard_.roll = std::move(roll);
  set_standing(Standing::kNormal);
  campaign_soon({});
  say("formed", has_all ? "cluster bootstrapped with all configured members"
                        : "cluster bootstrapped with a majority of the restored members");
}

// One member is restored at a time. Its round is a read round of its own, begun after we heard of
// the impairment in this term and carrying the life that has to be learned.
void Raft::tick_restoring() {
  if (restoring_ && announced_.contains(restoring_->member) &&
      announced_.at(restoring_->member) != restoring_->life) {
    restoring_.reset();
  }
  if (!restoring_ && established()) {
    for (const auto& [member, life] : announced_) {
      const auto at = progress_.find(member);
      if (at == progress_.end() || at->second.counts || !config().is_member(member)) continue;
      restoring_ = Restoring{member, life, join_read_round(), false, {}};
      learn(member, life);
      break;
    }
  }
  confirm_restoring();
}

void Raft::confirm_restoring() {
  if (!restoring_) return;
  const auto& [member, life] = std::pair{restoring_->member, restoring_->life};
  const auto at = progress_.find(member);
  if (at == progress_.end()) return restoring_.reset();  // removed meanwhile
  const Progress& progress = at->second;
  if (progress.counts) {  // it says so itself: done
    announced_.erase(member);
    restoring_.reset();
    return;
  }
  if (!restoring_->confirmed) {
    const bool learned = has_quorum(config(), [&, &who = member, &its_life = life](MemberId voter) {
      if (voter == options_.self) {
        const Actor* known = find_life(durable_roll_, who);
        return known != nullptr && *known == its_life;
      }
      const Progress& theirs = progress_.at(voter);
      return voter != who && theirs.counts && theirs.learned_round >= restoring_->round;
    });
    if (!learned || round_ < restoring_->round) return;
    restoring_->confirmed = true;
    restoring_->commit = commit_;
  }
  if (progress.match < restoring_->commit) return;
  if (restoring_->told_tick == tick_ && tick_ != 0) return;
  restoring_->told_tick = tick_;
  send(member, Restored{life});
}

void Raft::on_restored(MemberId from, const Restored& restored) {
  if (from != leader_ || hard_.standing != Standing::kImpaired || restored.life != hard_.life)
    return;
  set_standing(Standing::kNormal);
  restored_write_ = last_write_ + 1;
}

}  // namespace capstan::cp
