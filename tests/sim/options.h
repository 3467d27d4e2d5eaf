// What one schedule is made of. Every field is drawn from the seed, so that a thousand seeds walk
// through a thousand different worlds (swarm testing): some lose packets, some only pause, some do
// everything at once. A failure prints them.
//
// Each option has its own random stream, so a new option does not change the others.
//
// Source  Groce et al., "Swarm Testing", ISSTA 2012; the option list follows TigerBeetle's VOPR.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "core/api/watch.h"
#include "core/util/cluster_version.h"
#include "core/util/limits.h"
#include "core/util/random.h"
#include "core/util/time.h"
#include "core/util/types.h"
#include "engine/engine.h"

namespace capstan::sim {

inline constexpr std::size_t kSimQuotaBytes = 1024 * 1024;  // more than a schedule holds by itself

struct Options {
  Mode mode = Mode::kCp;
  int nodes = 3;
  int clients = 3;
  int keys = 4;

  // Phases: faults strike for `chaos`, then everything is healed and must converge.
  Micros chaos = 8 * kSecond;
  Micros think_max = 60 * kMillisecond;  // of a client between two requests
  Micros client_timeout = 2 * kSecond;
  double reads = 0.4, deletes = 0.1, txns = 0.1, ranges = 0.1;  // shares; the rest are puts
  double additions = 0;      // AP, share too: to one counter, whose sum is known
  double compactions = 0;    // share too, before the others; with them come reads of old revisions
  double retries = 0.5;      // of unknown writes, with the same request id
  double request_ids = 0.5;  // of writes

  // Network
  Micros delay_min = 100, delay_max = 2 * kMillisecond;
  double slow = 0;  // share of messages that take up to slow_max
  Micros slow_max = 100 * kMillisecond;
  double loss = 0, duplicates = 0;
  double replays = 0;  // share of messages that arrive once more, up to replay_max later
  Micros replay_max = 2 * kSecond;
  bool ordered = true;  // as over one TCP connection
  bool codec = false;   // every message goes through its bytes
  bool late = false;    // messages of closed connections may still arrive
  // The machines are dealt over the sites in turn. With `capacity`, each pair of sites has one
  // link.
  int sites = 2;
  bool capacity = false;
  std::uint64_t link_bytes_per_second = 1'000'000;
  Micros link_delay = 0;  // one way, in addition to the other delays
  bool zones = false;     // each site is a zone, for the first `zoned_machines`
  int zoned_machines = INT32_MAX;
  int site_of(int machine) const { return machine % sites; }

  // Process: what one turn takes of each source (a peer, the clients, the disk) at most; 0: all
  std::size_t turn_max = 0;

  // Disk
  Micros sync_min = 50, sync_max = 500;
  Micros checkpoint_max = 50 * kMillisecond;
  std::size_t segment_bytes = 64 * 1024;
  std::size_t sector_bytes = 512;
  std::size_t past_segments = kWalPastSegments;
  std::size_t log_window_bytes = kLogWindowBytes;
  std::size_t log_read_bytes = 1024 * 1024;  // at once
  std::size_t checkpoint_bytes = 64 * 1024;
  Micros checkpoint_interval = 30 * kSecond;
  std::size_t sync_list_keys = kSyncListKeys;
  std::size_t sync_deleted_keys = kCollectedDeletesMax;
  std::size_t change_index_bytes = kChangeIndexBytes;
  std::size_t sync_slice_bytes = kSyncSliceBytes;

  // AP: larger groups watch, tell and push through a few
  std::size_t watch_all_max = kWatchAllMembersMax, push_all_max = kDirectPushMembersMax;

  std::size_t sweep_changes = kSweepChanges;
  std::size_t cp_page_bytes = kCpPageBytes;
  std::size_t range_slice_keys = kRangeSliceKeys;
  Micros compare_interval = kCompareInterval;
  CompactionRule auto_compaction;

  // Watches
  int watchers = 2;
  WatchBounds watches;
  Micros watch_pause_max = 50 * kMillisecond;  // of a reader, before it takes the next message

  int lease_holders = 0;   // CP
  bool keyspaces = false;  // CP: some keys leave the log for AP mode, and others come after them
  bool moves = false;      // CP: the leader is asked to hand over
  bool members = false;    // they come and go
  bool levels = false;     // the workload of level_run.cc replaces all others
  bool scripts = false;        // tests/sim/script_users.h
  bool salvage_crash = false;  // AP: a power loss follows the restore of salvaged rows
  bool fast_boot = false;      // AP, with `clock`: an isolated node starts with a fast clock
  bool cold_rows = false;      // the page cache keeps losing the rows
  bool held_retries = false;   // increments are retried often, behind quorum reads
  bool orphaned_ttls = false;  // an inner keyspace rewrites keys with orphaned TTLs
  bool refusals = false;       // refused_writes.h
  bool sequences = false;      // AP: quorum_sequences.h
  bool renewals = false;       // AP: renewals.h
  bool leases = false;         // AP: lease_renewals.h
  bool key_layout = false;     // AP: EngineConfig::stores_keys
  bool conditions = false;     // AP: --conditions=local, and condition_users.h
  bool eviction = false;       // cache_users.h
  bool redis_history = false;  // CP: it is freed after a short time
  bool write_batches = false;  // CP: write_pipeline.h
  int spares = 0;          // machines beyond the first members
  bool backups = false;    // CP: somebody takes them
  bool auth = false;       // CP: some keys are guarded, and who may do what changes
  bool alarms = false;     // CP: one is raised by hand, and cleared again
  int quotas = 0;          // CP: so many of the first members may hold kSimQuotaBytes only

  // Faults: one strikes about every `fault_gap`, of the kinds switched on; where they come in
  // bursts, often a second one right behind it.
  Micros fault_gap = 700 * kMillisecond;
  bool bursts = false;
  bool crash = false, crash_all = false, wipe = false, backup = false, rot = false;
  bool cut = false, one_way = false, isolate = false, bridge = false, flap = false;
  bool pause = false, slow_process = false, clock = false, stall = false, dying = false;
  bool restart = false;
  bool replace = false;    // an operator replaces every disk in turn (disk_replacer.h)
  bool restored = false;   // the founders start from a backup, and some are restored again
  bool duplicate = false;  // copies of running members start beside them
  bool second_cluster = false;  // second_cluster.h
  bool upgrade = false;    // some members support only `old_version` until they restart
  ClusterVersion old_version = ClusterVersion::k1;
  bool sync_error = false, no_space = false;
  // A WAL sync fails for lack of space and loses its pages.
  bool sync_no_space = false;
  bool hole = false;    // CP
  bool damage = false;  // AP: of the base, where the node notices
  // CP: the last of the first members is one. What lies on one disk alone for a while, because the
  // witness made the majority, is not promised to outlive that disk: only its own is damaged.
  bool witness = false;
  bool vote_crash = false;   // CP: a voter dies when it has given its vote, and is back at once
  bool win_cut = false;      // CP: a leader is cut off when it has won
  bool fence_crash = false;  // CP: a member dies when it has read that a keyspace is fenced

  bool low_request_limits = true;  // on every second node; only scenarios clear it
  Consistency consistency = {};  // as serve --consistency; only scenarios set it

  double tick_drift = 0;  // of each node's ticks, at most this share fast or slow
};

// Replaces the drawn values of boolean options, by name.
using Overrides = std::map<std::string, bool>;
bool is_flag(const std::string& name);
// The values of all boolean options.
Overrides flags_of(const Options& options);

// A generator that depends only on the seed and the name.
Rng named_stream(std::uint64_t seed, std::string_view name);

Options draw_options(Mode mode, std::uint64_t seed, const Overrides& overrides = {});
std::string to_text(const Options& options);

}  // namespace capstan::sim
