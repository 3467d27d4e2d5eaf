// Collects the votes of the other replicas for the levels `quorum` and `all`. It does no I/O.
//
// All requests of a turn share one numbered round, and rounds overlap. Each peer answers a probe
// with its durable version vector. A write is confirmed by the votes that cover it. A read is
// confirmed by the votes that the local replica covers, and then runs locally.
//
// `all` needs every member. `quorum` needs that, or more members for it than against it:
//
//   for       an intact member that has confirmed, including this one
//   neutral   a joining member; before cluster version 4, only if it is intact and has confirmed
//   against   every other member, and each unsettled removal (ap/engine/voter_state.h)
//
// Invariants:
//   Q1  A vote counts only for requests that joined its round or an earlier one.
//   Q2  A vote counts only while its sender and this replica have the same durable membership.
//   Q3  A rebuilt replica is intact again after a read at `all`, or after a change of the
//       membership and then a read at `quorum`.
//   Q4  A removal is settled after a read at `quorum`.
//   Q5  A new member counts as rebuilt when it has joined.
//   Q6  At most one leaving member counts for a request. The others are neutral if they confirm,
//       because the staying members may already have removed them all.
//
// A lost disk may have confirmed a write that is still in progress. A read at `all` includes the
// origin of that write. A read at `quorum` may not, but by Q2 its voters can no longer confirm
// together with the lost disk. The membership is the crash vector of Michael et al., "Recovering
// Shared Objects Without Stable Storage", DISC 2017.
//
// The members do not agree on the membership by consensus, so a member may have joined while this
// replica still lists it as joining. By Q5 and Q3, it counts only when a quorum knows that and it
// holds that quorum's writes. No quorum that ignores it can form afterwards.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/voter_state.h"
#include "ap/gossip/members.h"
#include "ap/gossip/membership.h"

namespace capstan::ap {

// Throughout, `level` is kQuorum or kAll. update() must not run during a job.
class Quorums {
 public:
  Quorums(Replica& replica, Members& members, const Membership& membership)
      : replica_(replica), members_(members), membership_(membership) {}

  void start(const Table& table, const Recovered& recovered);
  // While `lacks_data` holds, and until its recovery, the replica is not intact. `founded`: it was
  // empty only because its cluster was new.
  void set_contents(bool lacks_data, bool founded);
  // A silent replica sends no probes and no votes. The `excluded` members get no votes.
  void set_silent(bool silent) { silent_ = silent; }
  void set_excluded(std::vector<MemberId> excluded) { excluded_ = std::move(excluded); }
  // A connected peer counts as reachable while it may still be opening its replica of a new group.
  void set_connected(MemberId peer, bool connected);

  bool is_intact() const { return !state_.rebuilt(); }
  // Why the reachable members cannot confirm `level`, as a clause.
  std::optional<std::string> shortage(ConsistencyLevel level);
  // Returns the round of a read, or of a write that needs the peers to hold `writes`.
  std::uint64_t join_round(const VersionVector& writes = {});
  // As of the last update().
  bool confirms_read(ConsistencyLevel level, std::uint64_t round) const {
    return round <= read_rounds_[level == ConsistencyLevel::kAll];
  }
  // Returns the number of replicas that hold the writes, or 0 if they are too few.
  int confirms_write(ConsistencyLevel level, std::uint64_t round,
                     const VersionVector& writes) const;
  // The replicas that hold the write, by their heartbeats or their votes from `round` on.
  int holders(const Dot& write, std::uint64_t round) const;
  // A request still waits, so the round is repeated in case a message was lost.
  void keep_asking() { is_awaited_ = true; }

  void receive(MemberId from, QuorumProbe probe);
  void receive(MemberId from, QuorumVote vote);
  void tick();
  // Follows the membership and the replica.
  void update();
  // A peer waits for the writes that this replica has not pushed yet.
  bool is_probed() const { return !probes_.empty(); }
  // Call this at the end of each turn, after update().
  std::vector<std::pair<MemberId, Body>> take_messages();

 private:
  struct Voter {
    bool joining = false;
    QuorumVote latest = {};
    std::deque<QuorumVote> unmerged = {};  // by round
    std::uint64_t merged_round = 0;

    bool is_rebuilt() const { return latest.round > 0 && !latest.intact; }
  };
  struct Probed {
    QuorumProbe probe;
    std::uint64_t tick = 0;
    std::optional<VersionVector> told = {};
  };
  // A read whose result must become durable.
  struct Recovery {
    std::uint64_t round = 0;
    std::optional<VersionVector> fetched = {};
  };
  struct Ballot {
    bool confirms, intact;
  };

  bool is_enough(ConsistencyLevel level, const auto& ballot_of) const;
  bool is_reachable(ConsistencyLevel level) const;
  bool reaches_rebuilt_peer() const;
  void follow_members();
  void merge_votes();
  void note_loss();
  bool advance(Recovery& recovery, ConsistencyLevel level);
  void recover();
  bool ignores_joiners() const;

  Replica& replica_;
  Members& members_;
  const Membership& membership_;
  VoterState state_;
  Actor actor_;
  bool started_empty_ = false, lacks_data_ = false, silent_ = false;
  std::vector<MemberId> excluded_, connected_;
  Recovery rebuild_, removals_;
  bool has_announced_ = false;  // the membership has changed since the loss

  std::uint64_t members_version_ = 0;
  std::map<MemberId, Voter> voters_;
  std::size_t unsettled_ = 0, reached_ = 0;

  std::uint64_t ticks_ = 0, sent_at_ = 0, joined_at_ = 0;
  bool is_polling_ = false;  // for a recovery, of this replica or of a peer
  std::uint64_t round_ = 0;  // the last one sent
  bool is_joined_ = false, is_awaited_ = false, has_unmerged_ = false;
  VersionVector wanted_;
  std::array<std::uint64_t, 2> read_rounds_ = {};  // confirmed at `quorum` and at `all`
  std::map<MemberId, Probed> probes_;
};

}  // namespace capstan::ap
