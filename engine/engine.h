// Engine: one of the two ways to hold a key. cp/engine/engine.h and ap/engine/engine.h implement
// it; node/ routes by keyspace rule; net/ feeds it; tests/sim runs the same code on simulated time,
// disk and network.
//
// A shell drives it in turns. Nothing leaves between begin_turn() and end_turn(): all commands of a
// turn share one log entry and one group on disk, all frames to a peer one write.
//
//   begin_turn(now)  ->  receive()*  submit()*  disk completions*  tick()?  ->  end_turn()
//
// Everything runs on one thread; the only clock is Now.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "core/api/backup.h"
#include "core/api/member.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/api/transfer.h"
#include "core/api/watch.h"
#include "core/storage/disk.h"
#include "core/util/cluster_version.h"
#include "core/util/limits.h"
#include "core/util/result.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "engine/request_traits.h"
#include "engine/script_environment.h"

namespace capstan {

namespace ap {
class KeyObserver;  // ap/replica/key_observer.h
}

class ClockOffsets;   // core/util/clock_offsets.h
class Auth;           // engine/auth.h
class MemtableUsage;  // engine/memtable_usage.h
class RowLoader;      // engine/row_loader.h
class Tokens;         // engine/token.h

// CP: when history is compacted without being asked (cp/engine/auto_compaction.h); at most one of
// the two.
struct CompactionRule {
  Micros keep_for = 0;               // 0: not by age
  std::uint64_t keep_revisions = 0;  // 0: not by number
  Micros revision_interval = 300 * kSecond;
};

// What an engine is told about its node and cluster at start.
struct EngineConfig {
  ClusterId cluster;
  MemberId self;
  std::string name;             // of this member, as people wrote it
  std::string zone = {};        // AP: see ap/replica/zones.h; empty: none
  NodeId node;                  // this disk
  Incarnation incarnation = 1;  // of this start; the identity file counts every one
  std::vector<Member> members;  // all configured, itself included, sorted by id
  bool joins = false;           // the cluster was formed without this member
  Epoch epoch{1};
  Micros heartbeat_interval = kHeartbeatInterval;
  Micros election_timeout = kElectionTimeout;  // E
  std::size_t checkpoint_table_bytes = kCheckpointTableBytes;
  std::size_t memtable_bytes_max = SIZE_MAX;  // of the active and the frozen memtable together
  std::size_t key_cache_bytes = 0;            // CP: see Table::cache_key_index()
  Micros checkpoint_interval = kCheckpointInterval;
  std::size_t log_window_bytes = kLogWindowBytes;  // CP: entries kept in memory behind a checkpoint
  // CP: the most WAL that is kept for a member that catches up, unless the data is larger.
  std::uint64_t log_retention_bytes = std::uint64_t{2} << 30;
  std::size_t sync_list_keys = kSyncListKeys;            // AP: listed in one turn for a full join
  std::size_t sync_deleted_keys = kCollectedDeletesMax;  // AP: that a full sync lists
  std::size_t change_index_bytes = kChangeIndexBytes;    // AP: more moves to the table
  ap::KeyObserver* key_observer = nullptr;               // AP: for tests
  bool stores_keys = true;                               // AP: see ap::ReplicaOptions
  std::size_t sync_slice_bytes = kSyncSliceBytes;        // AP: of keys and values, about
  std::size_t watch_all_max = kWatchAllMembersMax;       // AP: members; see core/util/limits.h
  std::size_t push_all_max = kDirectPushMembersMax;      // AP: the same
  Micros push_interval = kPushInterval;                  // AP: the least, while writes go on
  Micros commit_notice_delay = 0;                        // CP: see cp/engine/commit_notices.h
  WatchBounds watches;
  RequestLimits request_limits = {};
  InputLimits input_limits = {};
  std::size_t learners_max = 1;  // CP: applies while this member is the leader
  std::string jwt_key = {};      // see Tokens
  CompactionRule auto_compaction;
  Micros redis_history_retention = 10 * kSecond;      // CP: 0 keeps it until a compaction
  std::uint64_t redis_history_bytes_min = 1 << 20;    // CP: less is not worth a sweep
  ConditionRule conditions = ConditionRule::kRefuse;  // AP: unless the keyspace sets them
  std::uint64_t quota_bytes = 0;                   // CP: of what the keys take; 0: none
  Micros token_ttl = kTokenTtl;                    // of those who logged in
  Micros compare_interval = kCompareInterval;      // CP: between words on the own state
  std::size_t sweep_changes = kSweepChanges;       // CP: compacted rows erased per transaction
  std::size_t cp_page_bytes = kCpPageBytes;        // CP: of the elements of a key
  std::size_t range_slice_keys = kRangeSliceKeys;  // CP: looked at in one turn, for a long range
  const Auth* users = nullptr;  // AP: who may do what, in place of what the engine itself keeps
  std::uint64_t seed = 0;       // of everything it draws
  // All engines of a node share these. An engine that runs without a node creates its own.
  std::shared_ptr<MemtableUsage> memtables = {};
  std::shared_ptr<Tokens> tokens = {};
  // The base cannot be read. Called instead of answering wrongly; must not return.
  std::function<void(const Error&)> base_failed;
  // The log holds an entry that this version cannot decode. The data is intact, but the process
  // must exit. The engine applies nothing more if the call returns.
  std::function<void(const std::string& message)> incompatible;
  // There is work for a turn that begins in so long. Without it the next tick will do.
  std::function<void(Micros delay)> wants_turn;
  const ClockOffsets* clocks = nullptr;  // of the peers; null if they are not measured
  // Decides what this node may write and send. Members activate a version at different times, so
  // the result of a replicated command must depend only on the command.
  std::function<ClusterVersion()> cluster_version = [] { return ClusterVersion::kNewest; };
  // Only scripts need these.
  ScriptInterpreter interpret_script = nullptr;
  std::function<const KeyspaceRules&()> rules = {};

  bool decides_locally(const KeyspaceRule& rule) const {
    return rule.options.conditions.value_or(conditions) == ConditionRule::kLocal;
  }
};

// What the disk gave back at start.
struct Recovered {
  std::vector<RecoveredRecord> records;  // of the WAL, oldest first
  bool fresh = true;                     // nothing was ever written here
  std::string impaired;  // not empty: records are missing (core/storage/wal.h), and why
  std::uint64_t impaired_position = 0;  // `records` below it came before what is missing
  std::uint64_t impaired_last = 0;      // `records` from it on came after all that is missing
  // From what is missing: not to be applied, only remembered.
  std::vector<RecoveredRecord> salvaged;
};

class Engine {
 public:
  virtual ~Engine() = default;

  virtual void begin_turn(Now now) = 0;

  // Every 10 ms of time, after what was waiting in the sockets: a stalled process must see the
  // heartbeats it slept through before it counts them as missing.
  virtual void tick() = 0;

  // Takes a Range, Put, DeleteRange, Txn, Compact, Hash, Conflicts or Books request. `answer` is
  // called exactly once, now or in a later turn; never after the engine is destroyed.
  virtual void submit(Request&& request, Answer answer) = 0;

  // The loader is for immediate use. It may be used while a long command is suspended.
  virtual RowLoader row_loader() const = 0;

  // Opens a stream of watches.
  virtual std::unique_ptr<WatchStream> watch(WatchOptions options) = 0;

  // Evidence from the transport: a connection to this member (re)opened, or closed or reset. A
  // close is a hint to look sooner, never a proof.
  virtual void peer_connected(MemberId peer) = 0;
  virtual void peer_disconnected(MemberId peer) = 0;

  // Carries out what the turn decided: frames to the sender, records to the disk, answers.
  virtual void end_turn() = 0;

  // Fills the engine's part of `status` (role, term, revision, peers' reachability, ...). The
  // node has filled names, addresses and ids of `status.peers` before.
  virtual void describe(StatusResult& status) const = 0;

  virtual ReplicaProgress progress() const = 0;

  // The size of a keyspace that has a quota (datatypes/data_size.h). It can be too low for a while
  // after a start or a change of the keyspaces.
  virtual std::uint64_t used_bytes(const KeyspaceRule& rule) const = 0;

  // True when the engine can do its mode's work now: CP, a write could commit; AP, it is open.
  virtual bool ready() const = 0;

  // Orderly stop: refuse new work, hand over what can be handed over, leave a clean mark. `done` is
  // called in a later turn, at most about 1 s away.
  virtual void stop(std::move_only_function<void()> done) = 0;
};

}  // namespace capstan
