// Each row names a mutant and a directed case of the other test programs. The case must pass
// without the mutant, and fail with it. It runs in a child process, because a mutant can also crash
// the code under test.
#include <doctest/doctest.h>
#include <fcntl.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <functional>
#include <string>

#include "ap/engine/mutants.h"
#include "ap/wire/mutants.h"
#include "core/util/mutants.h"
#include "cp/raft/mutants.h"
#include "datatypes/mutants.h"
#include "net/pubsub/mutants.h"
#include "node/lifecycle/mutants.h"
#include "node/machine/mutants.h"

namespace capstan {
namespace {

enum class CaseResult : char { kPassed = 'p', kFailed = 'f', kTimedOut = 't' };

CaseResult run_case(std::string pattern, const std::function<void()>& enable_mutant) {
  constexpr rlim_t kCpuSecondsMax = 120;
  std::ranges::replace(pattern, ',', '?');  // a comma separates patterns
  std::fflush(nullptr);
  const pid_t child = fork();
  REQUIRE(child >= 0);
  if (child == 0) {
    const rlimit cpu{kCpuSecondsMax, kCpuSecondsMax}, no_core{0, 0};
    setrlimit(RLIMIT_CPU, &cpu);
    setrlimit(RLIMIT_CORE, &no_core);
    const int nowhere = open("/dev/null", O_WRONLY);
    for (const int output : {STDOUT_FILENO, STDERR_FILENO}) dup2(nowhere, output);
    // The inner run restores these handlers at a crash, and those of the outer run would recurse.
    for (const int crash : {SIGABRT, SIGSEGV, SIGFPE, SIGILL}) std::signal(crash, SIG_DFL);
    enable_mutant();
    doctest::Context context;
    context.addFilter("test-case", pattern.c_str());
    _exit(context.run());
  }
  int status = 0;
  REQUIRE(waitpid(child, &status, 0) == child);
  if (WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL) return CaseResult::kTimedOut;
  return status == 0 ? CaseResult::kPassed : CaseResult::kFailed;
}

void check_case_needs_rule(const std::function<void()>& enable_mutant, const std::string& pattern,
                           int line) {
  CAPTURE(line);
  CAPTURE(pattern);
  CHECK(run_case(pattern, [] {}) == CaseResult::kPassed);
  CHECK(run_case(pattern, enable_mutant) == CaseResult::kFailed);
}

void caught(bool& mutant, const std::string& pattern, int line = __builtin_LINE()) {
  check_case_needs_rule([&] { mutant = true; }, pattern, line);
}

void caught(cp::Mutant mutant, const std::string& pattern, int line = __builtin_LINE()) {
  check_case_needs_rule([=] { cp::Mutants::set(static_cast<int>(mutant)); }, pattern, line);
}

TEST_CASE("directed mutants: the rules of Raft") {
  using enum cp::Mutant;
  caught(kVoteNotSynced, "raft 5.2: a member votes once in a term*");
  caught(kTermNotPersisted, "raft 5.4.1: a log that is behind gets no vote*");
  caught(kFreshnessByLength, "raft 5.4.1: a log that is behind gets no vote*");
  caught(kOlderTermCounted, "raft 5.4.2: an entry of an older term is not committed*");
  caught(kNoEmptyEntry, "raft 5.4.2: an entry of an older term is not committed*");
  caught(kTruncateOnEveryAppend, "raft 5.3: a conflict drops what follows*");
  caught(kFollowerAcksEarly, "raft: an acknowledgement waits for the disk*");
  caught(kLeaderCountsItselfEarly, "raft 5.3: what a leader appends is committed once*");
  caught(kOldWriteCounts, "raft: the completion of an old write*");
  caught(kHeartbeatCommitsAll, "raft: a heartbeat commits only*");
  caught(kRoundReused, "raft: a late acknowledgement of an old round*");
  caught(kReadBeforeFirstCommit, "raft 8: no read round begins*");
  caught(kRoundIndexStale, "cp safety: each read round has the commit index*");
  caught(kQuorumIsHalf, "quorum: the committed index is the largest*");
  caught(kJointBySingleMajority, "cp safety: a joint configuration*");
  caught(kLearnerCounted, "cp safety: the copy of a learner*");
  caught(kRemovedCounted, "members: one that is out of reach when it is removed*");
  caught(kConfigNotRolledBack, "members: a configuration whose entry is replaced*");
  caught(kWitnessToldEarly, "witness: is not told what a member with data*");
  caught(kRollbackIgnored, "rollback: a copy does not elect a member*");
}

TEST_CASE("directed mutants: the rules of the CP engine") {
  using enum cp::Mutant;
  caught(kPositionOutsideCheckpoint, "engine: a checkpoint holds data and position*");
  caught(kCheckpointAheadOfLog, "engine: a checkpoint does not run ahead*");
  caught(kLogDroppedEarly, "cp safety: a crash during a checkpoint*");
  caught(kUncommittedConfigSaved, "cp safety: a checkpoint omits an uncommitted*");
  caught(kInstallWhileApplying, "engine: a member that gets the state itself*");
  caught(kExpiryUnstamped, "engine: the disk is slow, and the sign of life*");
  caught(kExpiryByApplyClock, "cp safety: a member that replays the log*");
  caught(kLeaderClockTrusted, "cp expiry: a wrong clock on the leader*");
  caught(kCompactionDropsNewestDelete, "compaction: of each key the newest version stays*");
  caught(kSweepAheadOfBase, "engine: a sweep goes on by itself*");
  caught(kSweepDescends, "sweep: a restart after its first row*");
  caught(kLongRangeReadsNow, "key counts: a walk omits the keys that had expired*");
  caught(kQuotaAtLeaderOnly, "cp safety: the quota of a follower*");
  caught(kOnlyLeaderReleases, "cp safety: Redis history does not enlarge a quota");
  caught(kSettledStillApplied, "engine: a write that is still waiting when it is settled*");
  caught(kAccessCheckedWhenTaken, "engine: a write of one who was allowed*");
  caught(kKeyspaceCheckedWhenTaken, "keyspaces: what has left the log is refused*");
  caught(kCopyNotAwaited, "keyspaces: rows stand still in the log*");
  caught(kCopiesNotCompared, "keyspaces: what is created within an AP one begins*");
  caught(kAppliedNotAsked, "keyspaces: a request that was applied in CP mode*");
  caught(kBoundIgnored, "levels: each side of a partition serves*");
  caught(kScriptTimeDiffers, "scripts: every CP member sees the same time");
}

TEST_CASE("directed mutants: the rules of the WAL and of watches") {
  namespace rule = mutants;
  caught(rule::no_directory_sync, "wal: recovered records survive a power loss*");
  caught(rule::rot_cut_as_torn, "wal: a flipped bit in any group but the last*");
  caught(rule::sync_error_ignored, "wal: a sync that fails for lack of space is final*");
  caught(rule::retry_without_rewrite, "wal: the retry of a sync*");
  caught(rule::watch_splits_revision, "watch: all of a revision comes in one message*");
  caught(rule::progress_early, "watch: progress is told behind the events*");
}

TEST_CASE("directed mutants: the rules of an AP replica") {
  namespace rule = ap::mutants;
  caught(rule::reuse_actor, "replica invariants: a new disk*");
  caught(rule::no_removal_index, "replica invariants: a sync brings a delete*");
  caught(rule::early_cover, "replica invariants: the first slice*");
  caught(rule::forget_ahead, "ap CausalState: a bucket stays ahead*");
  caught(rule::fifo_only, "replica: a delta waits for what its writer had seen");
  caught(rule::gc_unsafe, "replica invariants: a tombstone stays*");
  caught(rule::gc_slot_early, "refill: what only the damaged copy had taken from a number*");
  caught(rule::siblings_return, "replica invariants: a sync does not bring back*");
  caught(rule::late_relay, "replica invariants: a relayed write*");
  caught(rule::back_early, "refill: what a removed member had told the damaged copy*");
  caught(rule::sync_reads_live, "heal: all slices show one instant*");
  caught(rule::slices_unstaged, "heal: a transaction appears at once*");
  caught(rule::reads_during_publication, "heal: a transaction appears at once*");
  caught(rule::any_server_continues, "replica invariants: a server without the staged*");
  caught(rule::publish_before_checkpoint, "heal: the old state is served until a checkpoint*");
  caught(rule::publication_forgotten, "heal: a node that restarts while merging*");
  caught(rule::serves_during_publication, "heal: a write that follows a half-merged sync*");
  caught(rule::publication_not_a_dependency, "replica invariants: a write depends on*");
}

TEST_CASE("directed mutants: the rules of the AP engine") {
  namespace rule = ap::mutants;
  caught(rule::trust_clock, "clock guard: without a measurement*");
  caught(rule::any_node, "ap session: a node is ready for a client*");
  caught(rule::yes_wins, "ap auth: what was taken back stays so*");
  caught(rule::script_effect_dropped, "scripts: every write of an AP script*");
  caught(rule::stop_keeps_writes, "ap: a stopping member hands over its writes*");
  caught(rule::batch_answered_early, "batches: an AP write is acknowledged*");
  caught(rule::batch_during_sync, "batches: a read during a merge*");
  caught(rule::orphan_ttl_dropped, "keyspaces: an orphaned TTL that cannot be merged*");
  caught(rule::quorum_write_unconfirmed, "quorums: a write is confirmed only*");
  caught(rule::all_writes_majority, "quorums: a write is confirmed only*");
  caught(rule::quorum_read_unmerged, "quorums: a read does not use the votes*");
  caught(rule::quorum_round_reused, "quorums: a read does not use the votes*");
  caught(rule::all_reads_majority, "quorums: a read at all needs*");
  caught(rule::restored_replica_votes, "quorums: a replica from a backup*");
  caught(rule::bound_ignored, "levels: each side of a partition serves*");
  caught(rule::blind_delete, "levels: a write that only adds or overwrites*");
}

TEST_CASE("directed mutants: the rules of a node") {
  namespace rule = node::mutants;
  caught(rule::founds_alone, "lifecycle: an empty AP node serves alone*");
  caught(rule::empty_is_filled, "lifecycle: two new disks do not fill each other");
  caught(rule::duplicate_admitted, "lifecycle: a second process is refused*");
  caught(rule::removed_stays, "lifecycle: a removed CP member is told so*");
  caught(rule::removal_looks_rejected, "lifecycle: a removal is no rejection*");
  caught(rule::damaged_record_trusted, "lifecycle: a corrupted record does not end*");
  caught(rule::handover_unfinished, "removal: a member stays until*");
  caught(rule::backup_omits_keyspace, "backup: it has the keys of a keyspace*");
  caught(rule::backup_omits_warnings, "backup: it has the keys of a keyspace*");
  caught(rule::cp_session_ignored, "sessions: a node that lacks the write*");
  caught(rule::token_not_advanced, "sessions: a node that lacks the write*");
  caught(rule::founding_rows_kept, "default keyspace: the write of an empty node*");
  caught(rule::misrouted_hidden, "default keyspace: the write of an empty node*");
  caught(rule::misrouted_while_moving, "keyspaces: keys stay in their store*");
  caught(rule::busy_tick_skips_eviction, "keyspaces: a suspended job defers*");
  caught(rule::every_replica_evicts, "quotas: the excess after a partition*");
  caught(rule::late_writes_deleted, "conflict log: it outlives disks*");
}

TEST_CASE("directed mutants: the rules of pub/sub") {
  namespace rule = pubsub::mutants;
  caught(rule::old_frame_accepted, "pub/sub: a duplicated frame*");
  caught(rule::lost_update_ignored, "pub/sub: a lost subscription*");
  caught(rule::no_probe, "pub/sub: a lost subscription*");
  caught(rule::new_link_not_told, "pub/sub: a new link carries*");
  caught(rule::window_ignored, "pub/sub: publishers wait*");
  caught(rule::stalled_peer_awaited, "pub/sub: publishers wait*");
  caught(rule::older_setting_adopted, "pub/sub: both nodes adopt*");
  caught(rule::early_setting_not_shared, "pub/sub: both nodes adopt*");
}

TEST_CASE("directed mutants: the rules of scripts") {
  namespace rule = data::mutants;
  caught(rule::empty_key_refused, "scripts: the empty key*");
}

}  // namespace
}  // namespace capstan
