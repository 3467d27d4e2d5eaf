// Raft's reaction to a data directory that was rolled back (cp/raft/peer_marks.h).
#include "cp/raft/mutants.h"
#include "cp/raft/raft.h"
#include "cp/raft/recovery_incarnation.h"

namespace capstan::cp {

DiskMark Raft::own_mark() const {
  if (hard_.standing == Standing::kFresh || options_.start_nonce == 0) return {};
  return {hard_.life, options_.life.incarnation, options_.start_nonce,
          options_.syncs_log ? std::min(commit_, log_.stable()) : Index{}};
}

Hello Raft::hello_to(MemberId peer) const {
  Hello out = hello();
  out.own = own_mark();
  const auto heard = hellos_.find(peer);
  out.yours = hard_.marks.for_peer(peer, heard != hellos_.end() ? heard->second.life : Actor());
  const auto progress = progress_.find(peer);
  if (progress != progress_.end()) out.acknowledged = progress->second.match;
  return out;
}

void Raft::check_rollback(MemberId from, Term term, const Hello& hello) {
  if (hard_.standing == Standing::kFresh || Mutants::on(Mutant::kRollbackIgnored)) return;
  hard_changed_ |= hard_.marks.observe(from, hello.own);
  // A later leader may have replaced acknowledged entries that were not committed.
  const bool lost_entries = counts() && term >= hard_.term && hello.yours.life == hard_.life &&
                            hello.acknowledged > log_.last_index();
  // The peer can also know a later incarnation from a leader. It then ignores the replies of this
  // one.
  const Actor* listed = find_life(hello.roll, options_.self);
  const bool is_superseded = listed != nullptr && listed->node == hard_.life.node &&
                             *listed > hard_.life &&
                             !Mutants::on(Mutant::kRelayedIncarnationIgnored);
  if (!lost_entries && !is_superseded &&
      !hard_.marks.is_rolled_back(hard_.life, log_.last_index(), hello.yours)) {
    return;
  }

  const Incarnation lowest =
      std::max({options_.life.incarnation, hard_.life.incarnation + 1,
                hello.yours.life.incarnation + 1, is_superseded ? listed->incarnation + 1 : 0});
  hard_.life.incarnation = recovery_incarnation(lowest, options_.start_nonce);
  // Every quorum of two voters includes the other one, which holds all committed entries. It could
  // not restore this member alone. A new term makes it forget the lost acknowledgements.
  const bool keeps_vote = counts() && is_voter(options_.self) && is_voter(from) &&
                          (config().voters.size() == 2 || config().outgoing.size() == 2);
  become_follower(keeps_vote ? next(std::max(term, hard_.term)) : hard_.term, {});
  set_standing(keeps_vote ? Standing::kNormal : Standing::kImpaired);
  restored_write_ = 0;
  say("rolled_back",
      std::string("the data directory is older than a peer has seen it (restored copy or disk "
                  "snapshot); catching up") +
          (keeps_vote ? ""
                      : " as a non-voter. If no quorum remains, recover from the newest directory "
                        "with capstan restore-backup --from-data-dir"));
}

}  // namespace capstan::cp
