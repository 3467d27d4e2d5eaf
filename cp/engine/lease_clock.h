// Keeps the time of leases and expiring keys, and puts it into the log on the leader.
//
// Every member counts the time since the last LeaseTime entry. A follower uses its count only to
// answer queries. A leader logs time and expiries only after it has applied an entry of its own
// term, because only then does it know the time in the log. cp/state/lease.h has the rules.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "cp/engine/context.h"
#include "cp/engine/quorum_clock.h"
#include "datatypes/request_budget.h"

namespace capstan::cp {

class LeaseClock {
 public:
  explicit LeaseClock(const Context& ctx) : ctx_(ctx), time_(logged_time()) {}

  // Returns a transaction that deletes expired keys, if there are any. The caller submits it and
  // calls on_keys_deleted() with its reply. It checks each deadline again when it is applied.
  std::optional<TxnRequest> tick();
  void on_keys_deleted() { deleting_keys_ = false; }
  void on_time_applied();
  void on_new_term_applied() { term_applied_at_ = ctx_.now.monotonic; }

  // A queued command needs the current time in the log (tells_life), or in itself (tells_wall).
  void require_time() { time_required_ = true; }
  void require_stamps() { stamps_required_ = true; }

  // The leader calls the rest of this group in this order, once per turn.
  // Returns the packed WallTime command for each entry of this turn. It is empty if none is needed,
  // and nullopt if one is needed and no majority confirms the time. A LayoutUpgrade that is due
  // follows it.
  std::optional<std::string> wall_time_prefix();
  std::optional<std::string> take_time_command();
  // If this is true, every command of this turn must go through stamp().
  bool take_stamps_required() { return std::exchange(stamps_required_, false); }
  // A mode switch gets the wall time at which it is logged, to match the log's time.
  std::string stamp(const std::string& command) const;
  void on_wall_time_proposed();
  // Runs after the turn's commands, so that a timely keep-alive wins. Only the mutant
  // kExpiryUnstamped returns leases, which the caller revokes.
  std::vector<std::int64_t> propose_expiries();

  // Rewrites absolute deadlines if the transaction will run without the wall time.
  void adapt_expiry(TxnRequest& txn, Answer& answer) const;
  // Whether a linearizable read that arrived at `since` must wait for the logged time: it names a
  // key that had expired by then, or a new leader has not logged the time yet. Waits 1 s at most.
  bool read_must_wait(const RequestBody& body, Micros since);
  // Whether a read would show a merged orphan that has expired (cp/state/orphan_expiry.h).
  bool reads_expired_orphan(const RequestBody& body) const;
  // The time for a serializable read, or nullopt if it is unknown or not needed.
  std::optional<Micros> local_time();
  // Transactions that delete the expired keys of a write. The caller submits them first, so that
  // comparisons, previous values and counts do not include them.
  std::vector<TxnRequest> deletions_before(const RequestBody& write);
  LeaseTimeToLiveResult time_to_live(const LeaseTimeToLiveRequest& request,
                                     RequestBudget& budget) const;
  bool is_expired_locally(ByteView command) const;  // for the mutant kExpiryByApplyClock

 private:
  Micros logged_time() const { return ctx_.machine.leases().facts().time; }
  bool leads() const { return ctx_.raft.is_leader() && ctx_.applied.term == ctx_.raft.term(); }
  bool keeps_time() const { return leads() && term_ == ctx_.raft.term(); }
  bool uses_wall_time() const;
  bool is_upgrade_due() const;
  std::optional<WallTime> wall_time();
  void count_time();

  const Context& ctx_;
  Micros time_;
  Micros counted_at_ = 0;
  Term term_;                         // in which this member last took over the time
  Micros proposed_time_ = 0;          // in `term_`
  std::set<std::uint64_t> expiring_;  // lease generations whose expiry was proposed in `term_`
  bool time_required_ = false;
  bool stamps_required_ = false;
  bool deleting_keys_ = false;
  QuorumClock quorum_clock_;
  Term wall_time_term_;  // in which this member last proposed the wall time
  std::pair<Term, ClusterVersion> proposed_upgrade_;  // the last LayoutUpgrade of this member
  Micros term_applied_at_ = 0;
  std::optional<Micros> local_time_;  // as of `local_time_at_`
  Micros local_time_at_ = -1;
};

}  // namespace capstan::cp
