// Planted bugs: each makes one rule of the protocol false, so that the simulator can show that it
// would notice (docs/testing.md). Compiled in only under CAPSTAN_MUTANTS; otherwise every switch is
// a constant false and costs nothing. Numbers are those of the list of planted bugs, from 41 on our
// own; 30, 31 and 33 are the log's, 37 and 38 the watches' (core/util/mutants.h).
#pragma once

namespace capstan::cp {

enum class Mutant {
  kVoteNotSynced = 1,             // a vote leaves before it is durable, and is never written
  kVoteForgotten = 2,             // a restart may vote again in the same term
  kTermNotPersisted = 3,          // a later term that was only heard of is not written
  kOlderTermCounted = 4,          // copies of an entry of an older term commit it
  kNoEmptyEntry = 5,              // a new leader does not append in its own term
  kFreshnessByLength = 6,         // the longer log wins a vote, whatever its last term
  kTruncateOnEveryAppend = 8,     // an old duplicate erases what came after it
  kFollowerAcksEarly = 9,         // an acknowledgement leaves before its entries are durable
  kLeaderCountsItselfEarly = 10,  // the leader's copy counts before it is durable
  kOldWriteCounts = 11,           // a write of entries that were replaced since counts for the new
  kHeartbeatCommitsAll = 12,      // a heartbeat commits what was never compared with its leader's
  kRoundReused = 16,              // late acknowledgements confirm later reads
  kReadBeforeFirstCommit = 17,    // a new leader answers before it knows what is committed
  kRoundIndexStale = 18,          // a read round has the index of an earlier one
  kQuorumIsHalf = 7,              // n / 2 instead of n / 2 + 1
  kPositionOutsideCheckpoint = 28,    // a checkpoint holds the data, the next one how far they go
  kCheckpointAheadOfLog = 29,         // a checkpoint holds entries our own log may still lose
  kExpiryUnstamped = 22,              // an old leader's word that a lease is over still counts
  kExpiryByApplyClock = 23,           // each member decides by its own clock whether one is over
  kLogDroppedEarly = 34,              // the log is released before the checkpoint is durable
  kInstallWhileApplying = 35,         // entries are applied while a snapshot is installed
  kCompactionDropsNewestDelete = 36,  // a delete a watch may still begin at is swept away
  kQuotaAtLeaderOnly = 40,            // a follower over its quota says nothing
  kSweepAheadOfBase = 41,             // a sweep for a compaction that a restart may not know of
  kJointBySingleMajority = 24,        // of a joint configuration the new half decides alone
  kUncommittedConfigSaved = 25,       // a checkpoint holds the newest configuration, not its own
  kLearnerCounted = 26,               // a learner's copy helps to commit
  kRemovedCounted = 27,               // a member that was removed is counted after the change
  kConfigNotRolledBack = 42,          // a configuration outlives the entry that brought it
  kSweepUnderRange = 39,              // what a long range still reads is swept away
  kLongRangeReadsNow = 45,            // the slices of a range are not of one revision
  kWitnessToldEarly = 46,             // a witness hears of what nobody else with data has
  kDeadEntriesSent = 47,              // from disk, also entries that others took the place of
  kSettledStillApplied = 44,          // a write whose outcome was told as "not applied" still is
  kAccessCheckedWhenTaken = 43,       // a node's own idea of who may write counts, not the log's
  kKeyspaceCheckedWhenTaken = 48,     // likewise of which keys have left the log
  kFenceForgotten = 49,               // who said that it takes no AP writes may not know it again
  kCopyNotAwaited = 50,               // a change of mode goes on without the word of a member
  kCopiesNotCompared = 51,            // or though they do not say the same
  kAppliedNotAsked = 52,              // a write is repeated in AP mode though the log has done it
  kOrphansDropped = 53,               // what a member alone had of a keyspace is not kept
  kReadBehindFence = 54,      // a member answers from its AP copy while the log may have more
  kLeaderClockTrusted = 60,   // keys expire by the clock of the leader alone
  kRollbackIgnored = 61,      // a member started from an old copy votes as if it were intact
  kRestoredVotesAtOnce = 70,  // a restored disk votes before it has heard every member
  kConflictIgnored = 71,      // a member follows a leader that contradicts its committed log
  kSnapshotNotCompared = 72,  // a snapshot replaces committed entries that it does not contain
  kConflictForgotten = 73,    // a member that stopped at a conflict serves again after a restart
  kReadBeforeLogMatch = 74,   // a follower serves reads before it has compared its committed log
  kCommitNotRecorded = 75,    // after a crash, committed entries look uncommitted
  kLogNotRetained = 76,       // the log behind a running transfer is released
  kNeededMemberPaced = 78,    // a catch-up is paced although commits wait for it
  kReadyWhileBehind = 79,     // a member reports that it has caught up as soon as it has a leader
  kRestoredMajorityHurries = 80,  // restored disks do not wait for a member that is slow to connect
  kReplacedDiskForgotten = 81,    // a disk that returns after its replacement votes at once
  kFirstListRequired = 82,        // an empty member heeds only the members of its first list
  kDamagedFounderAwaited = 83,    // a WAL that was damaged before any election blocks the founding
  kReleasedGroupsRead = 84,       // a catch-up reads groups that the retention no longer keeps
  kExpiredKeyRead = 85,           // a range returns keys that have expired and are not deleted yet
  kDeadlineNotAwaited = 86,       // a request uses the logged time although a deadline has passed
  kExpiredOrphanRead = 87,        // a read returns a merged orphan before its past TTL is set
  kBoundIgnored = 88,             // a bounded read is always local
  kRefusedReadSpins = 89,         // a follower repeats a refused read index request at once
  kIncarnationReused = 90,        // a member recovers in an incarnation that it has forgotten
  kWitnessRequeues = 91,          // a witness takes entries without commands for empty ones
  kScriptTimeDiffers = 92,        // a script sees another time on the member that answers
  kStreamLeavesCp = 93,           // a keyspace with a stream switches to AP mode
  kUndecidedTimesOut = 94,        // a write with kUntilDecided is answered as unknown
  kFullWindowSilent = 97,         // a leader with a full window does not ask for a lost reply
  kLargeProbe = 98,               // every probe repeats a large entry
  kTimeoutIgnoresSize = 99,       // a large message is repeated as early as a small one
  kSweepDescends = 100,           // a sweep erases a change before the row that it replaced
  kJoinerImpairsFounder = 101,    // a founder gives up its vote to a peer that does not know it
  kVoteBeforeHello = 102,         // an old copy votes before a peer can tell it of its rollback
  kRefilledGapImpairs = 103,      // a restart takes a refilled gap of the WAL for new damage
  kRelayedIncarnationIgnored = 104,  // only a peer that has met an incarnation reveals its loss
  kDeposedLeaderKept = 105,          // a recovering member follows a silent leader forever
  kCountIgnoresRevision = 120,       // a page at an old revision reports the current count
  kEvictedRemovalForgotten = 121,    // WATCH misses a removal after many others
  kConversionSkipsRow = 122,         // a step of the element conversion resumes one row too far
  kScriptNotStored = 123,            // a shared script is lost in a restart or a snapshot
  kSnapshotDropsSuffix = 124,        // a snapshot replaces acknowledged entries that follow it
  kReadPassesWrite = 130,            // a pipelined read runs before an earlier write
  kWritePassesRead = 131,            // a pipelined read runs after a later write
  kFailedBarrierConfirms = 132,      // a pipelined read runs without a quorum
  kWritePassesUndecided = 133,       // a new leader gets pipelined writes out of order
  kForwardOvertakes = 134,           // a pipelined write runs before one that the link has dropped
  kOrphanTtlReturns = 135,           // a merged TTL is set again after PERSIST and a compaction
  kLateHelloReplacesDisk = 136,      // a Hello of a lost disk takes the vote from its successor
  kHandoverWithoutBackoff = 137,     // degraded members pass the leadership on without a pause
  kForwardWithoutBackoff = 138,      // a large Forward is repeated at a constant interval
  kColdRangesThrottled = 139,        // ranges get less credit on a cold backend, even without waits
  kPageFaultsFree = 140,             // a turn has any number of waits for the disk
  kOtherGroupsEarnNothing = 141,     // ranges get one slice per turn beside a busy keyspace
  kBlockedRangeLosesPlace = 142,     // a range goes to the back of the queue during a long command
  kBlockedRangeLosesCredit = 143,    // ranges earn nothing during a long command
  kHeartbeatReportsQueued = 144,     // a heartbeat makes the entries that it overtakes look lost
  kRetryJoinsQueue = 145,            // repeated entries are queued behind their first copies
  kIdleClusterPaced = 146,           // a catch-up is paced although no client writes
  kRetriesFillLink = 147,            // new writes are queued behind one that has timed out
  kReadRequestsUnlimited = 148,      // a follower asks the leader once for each read
  kReadRoundsUnlimited = 149,        // each read sends a heartbeat to every follower
  kOldHelloFounds = 150,             // a cluster forms with a member that is no longer connected
  kDroppedKeyspaceWritable = 151,    // the log of an AP cluster takes keys after the last drop
  kOutdatedOrphanMerges = 152,       // an orphan revives a removed key, without its TTL
  kBatchSharesId = 153,              // only the first write of a batch counts as applied
  kBatchIgnoresEpoch = 154,          // a batch applies to keys that have left the log and returned
  kBatchOvertakes = 155,             // a batch runs before an earlier one that the link has dropped
  kBatchWithoutTime = 156,           // a TTL in a batch counts from a stale time
  kMergeDropsBound = 157,            // two inner pages are joined without the name between them
  kRollbackKeepsPages = 158,         // a refused command leaves its changes in an open key
  kBoundarySkipsRow = 159,           // the conversion to pages resumes one row too far
  kPartKeepsRevision = 160,          // WATCH misses a write to a half-converted collection
  kPartCountedAsCollection = 161,    // a half-converted collection is counted twice, or not at all
  kKeptValuePurged = 162,            // the purge erases a history row that a page refers to
  kReleasedRowStays = 163,           // such a row outlasts its element
  kFreedHistoryRead = 164,           // an old revision is read after Redis history was freed
  kEtcdHistoryFreed = 165,           // a Redis write frees the history of an etcd client's key
  kOlderHistoryLeaks = 166,          // it frees only the last of the changes that precede it
  kUsageCountedTwice = 167,          // a write ahead of the walk adds to the size of its keyspace
  kFullStoreGrows = 168,             // a full store runs a script that adds data
  kOnlyLeaderReleases = 169,         // Redis history that fills a follower's quota is never freed
};

struct Mutants {
#ifdef CAPSTAN_MUTANTS
  static inline int active = 0;
  static bool on(Mutant mutant) { return active == static_cast<int>(mutant); }
  static void set(int number) { active = number; }
#else
  static constexpr bool on(Mutant) { return false; }
  static void set(int) {}
#endif
};

}  // namespace capstan::cp
