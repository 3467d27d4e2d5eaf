// What a client is answered (core/api/request.h): the outcome, the reason why not, and what it
// asked for.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/member.h"
#include "core/api/request.h"
#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan {

class RangeStream;  // core/api/range_stream.h

// ---- Outcomes -----------------------------------------------------------------------------------

enum class Outcome : std::uint8_t {
  kOk,       // the mode's whole guarantee holds
  kOkLocal,  // AP: durable here, at least one member unreachable now
  kFailed,   // certainly not applied
  kUnknown,  // may or may not be applied; every timeout is this
};
std::string_view to_text(Outcome outcome);  // ok, ok-local, failed, unknown

// Why not. The strings are stable: scripts and tests match them; sentences may improve.
enum class Reason : std::uint8_t {
  kNone,
  // the cluster cannot now
  kNoQuorum,      // no_quorum      this side has too few voters
  kNoLeader,      // no_leader      an election is on
  kNotLeader,     // not_leader
  kLeaderLost,    // leader_lost    the write was in flight when the leader or its quorum went
  kTimeout,       // timeout
  kOverloaded,    // overloaded
  kNoSpace,       // no_space
  kShuttingDown,  // shutting_down
  kRecovering,    // recovering     impaired or catching up; not serving yet
  kStale,         // stale          AP: the node has not seen yet what its client has
  kUnreachable,   // unreachable    (clients) nobody answered at the address
  // the request makes no sense, or not here
  kInvalid,           // invalid        anything else malformed; detail says what
  kTooLarge,          // too_large
  kKeyMissing,        // key_missing    empty key
  kKeyNotFound,       // key_not_found  ignore_value/ignore_lease on an absent key; empty RequestOp
  kValueProvided,     // value_provided
  kLeaseProvided,     // lease_provided
  kLeaseNotFound,     // lease_not_found
  kLeaseExists,       // lease_exists   the id asked for is taken
  kLeaseTtlTooLarge,  // lease_ttl_too_large
  kLeaderOnly,        // leader_only      only the leader does this; detail says who that is
  kBadTransferee,     // bad_transferee   not a member that could lead
  kRemoved,           // removed          this node is no member any more
  kMemberNotFound,    // member_not_found
  kMemberExists,      // member_exists    the id is taken
  kPeerUrlExists,     // peer_url_exists  another member has that peer address
  kBadPeerUrl,        // bad_peer_url     not one address with a port
  kTooFewStarted,     // too_few_started  the members that would decide are not all there
  kNotLearner,        // not_learner      only a learner can be promoted
  kLearnerNotReady,   // learner_not_ready  not in step with the leader yet
  kTooManyLearners,   // too_many_learners
  kWitness,           // witness          this node holds no data; detail says who does
  kCorrupt,           // corrupt          the alarm CORRUPT is raised
  kUserEmpty,         // user_empty          no user was named: log in
  kRoleEmpty,         // role_empty
  kAuthFailed,        // auth_failed         no such user, or another password
  kAuthNotEnabled,    // auth_not_enabled
  kInvalidToken,      // invalid_token       too old, or of another user or cluster: log in again
  kPermissionDenied,  // permission_denied
  kInvalidAuth,       // invalid_auth        would lock everybody out
  kRootUserMissing,   // root_user_missing
  kRootRoleMissing,   // root_role_missing
  kUserExists,        // user_exists
  kUserNotFound,      // user_not_found
  kRoleExists,        // role_exists
  kRoleNotFound,      // role_not_found
  kRoleNotGranted,    // role_not_granted
  kPermissionNotGranted,  // permission_not_granted
  kSettled,               // settled        somebody asked for its outcome before it was applied
  kTooManyOps,            // too_many_ops
  kDuplicateKey,          // duplicate_key
  kCompacted,             // compacted
  kFutureRevision,        // future_revision
  kNotInAp,               // not_in_ap      the operation has no honest meaning in AP mode
  kNotSupported,          // not_supported  not in this build
  kWrongEpoch,            // wrong_epoch    the keyspace has changed its mode since, or is gone
  kNotLab,                // not_lab        fault injection on a node without --lab
  kLimitExceeded,         // limit_exceeded over the request budget; detail names the limit
};
std::string_view to_text(Reason reason);

// Certainly nothing was changed, and why: what happened, with numbers.
struct Refusal {
  Reason reason = Reason::kNone;
  std::string detail;
  bool lacks_leader = false;  // see Reply
};

// ---- Data ---------------------------------------------------------------------------------------

struct KeyValue {
  std::string key;
  std::string value;
  Revision create_revision;
  Revision mod_revision;
  std::uint64_t version = 0;
  std::int64_t lease = 0;
  friend bool operator==(const KeyValue&, const KeyValue&) = default;
};

// Redis stores a HyperLogLog as a string, so string commands must not call it the wrong type.
enum class CollectionKind : std::uint8_t { kHyperLogLog, kOther };

struct RangeResult {
  std::vector<KeyValue> kvs;
  bool more = false;
  std::int64_t count = 0;
  // The single key that was requested has no value, because it holds a Redis collection.
  std::optional<CollectionKind> holds_collection = {};
};
struct PutResult {
  std::optional<KeyValue> prev;
};
struct DeleteRangeResult {
  std::int64_t deleted = 0;
  std::vector<KeyValue> prevs;
};
struct ResponseOp;
struct TxnResult {
  bool succeeded = false;
  std::vector<ResponseOp> responses;
};
struct DataError {
  std::string text;  // begins with a word in capitals; the command has changed nothing
};
struct DataWord {
  std::string text;  // one of few
};
struct DataResult {
  // The attribute lets `mode_refusal` use the padding of the variant.
  [[no_unique_address]] std::variant<std::monostate, std::int64_t, double, std::string, DataWord,
                                     DataError, std::vector<DataResult>> value;
  // Set for an error that the command would not get in CP mode. It does not leave the node.
  Reason mode_refusal = Reason::kNone;
  // Set for the error of a limit that Redis lacks. It does not leave the node either.
  bool over_limit = false;
  // The keys that a reading command found and did not find. They do not leave the node either.
  struct Lookups {
    std::uint16_t hits = 0, misses = 0;
  } lookups{};
};
struct ResponseOp {
  std::variant<std::monostate, RangeResult, PutResult, DeleteRangeResult, TxnResult, DataResult>
      result;
  Revision revision;  // of the sub-response's header
};

struct CompactResult {};
struct HashResult {
  std::uint32_t hash = 0;
  Revision compacted;
  Revision revision = {};  // the last revision that the hash covers
};

struct LeaseGrantResult {
  std::int64_t id = 0;
  std::int64_t ttl = 0;  // seconds, as granted
};
struct LeaseRevokeResult {};
struct LeaseKeepAliveResult {
  std::int64_t id = 0;
  std::int64_t ttl = 0;  // seconds from now; 0: there is no such lease
};
struct LeaseTimeToLiveResult {
  std::int64_t id = 0;
  std::int64_t ttl = -1;  // whole seconds that remain; -1: there is no such lease
  std::int64_t granted_ttl = 0;
  std::vector<std::string> keys;
};
struct LeasesResult {
  std::vector<std::int64_t> ids;  // the first to end first
};

struct MoveLeaderResult {};
struct DefragmentResult {};
struct AlarmResult {
  std::vector<MemberAlarm> alarms;  // listed, or the one that was raised or cleared
};

struct AuthResult {
  bool enabled = false;                 // kStatus
  std::uint64_t revision = 0;           // kStatus: counts every change
  std::vector<std::string> names;       // users, roles, or the roles of a user; sorted
  std::vector<Permission> permissions;  // of a role; by key
};
struct AuthenticateResult {
  std::string token;
  std::string hash;  // not beyond the node
};

struct KeyspacesResult {
  std::vector<KeyspaceRule> rules;  // all there are, after a change; or of kCertificates
  // Of each, those that this node has answered since the rule's epoch began, or the node started.
  std::vector<WriteCounts> writes = {};
  std::vector<Orphan> orphans = {};  // kOrphans
  std::vector<Obstacle> obstacles = {};
  std::string next = {};  // kObstacles: where to go on; empty: that was all
  std::vector<std::uint64_t> used_bytes = {};  // of each rule that has a quota, on this node
};

enum class Fate : std::uint8_t {
  kApplied,
  kNotApplied,  // certainly, for good
  kForgotten,   // too long ago to be known
  kOpen,        // not applied so far; never an answer
};
std::string_view to_text(Fate fate);  // applied, not_applied, forgotten, open
struct OutcomeResult {
  Fate fate = Fate::kOpen;
  Revision revision;  // of the applied; 0: of a write's id it is not kept
};

struct PeerStatus {
  std::string name;
  MemberId id;
  std::string peer_address;  // host:port
  std::vector<std::string> client_urls;
  bool self = false;
  bool reachable = false;      // heard within the election timeout / by SWIM
  Micros last_heard_ago = -1;  // -1: never
  Micros round_trip = -1;      // -1: not measured
  std::uint64_t match = 0;     // CP leader: its match index; AP: our view of its head
  std::string state;           // CP: its state beside ours: equal, different, unknown
  bool learner = false;        // CP: does not vote
  bool witness = false;        // CP: holds no data
  std::uint64_t lacks = 0;     // AP: writes that are here and not there, as far as it has said
  // AP: keys whose present content came with these; above 10,000 estimated. -1: not known, since
  // the two have to be compared whole.
  std::int64_t lacks_keys = 0;
  std::string zone = {};  // AP: as it has announced; empty: none
};
// A replication group that is behind on this node (node/machine/catch_up_meter.h). The unit is a
// write in AP mode, and a log entry in CP mode.
struct CatchUpStatus {
  Mode mode = Mode::kCp;
  std::string keyspace = {};  // the prefix of an AP keyspace
  std::uint64_t behind = 0;
  std::uint64_t received_per_second = 0, written_per_second = 0;
  std::uint64_t bytes_per_second = 0;  // that this node receives in all groups
  Micros remaining = 0;                // 0: unknown, or it does not catch up
  bool exceeds_link = false;           // the writes arrive faster than the link carries them
  bool awaits_gateway = false;         // of its zone, which has to fetch the writes first
};
// See node/lifecycle/lifecycle.h.
struct LifecycleStatus {
  std::string state;        // empty from releases before 0.3.0
  std::string founding_id;  // empty before the founding, and for a restored or older cluster
  bool ready = false;       // as /readyz reports it
  std::vector<std::string> unready;                 // the reasons
  std::uint64_t copied_bytes = 0, total_bytes = 0;  // of a copy in progress; 0: none, or unknown
  Micros remaining = 0;                             // of that copy; 0: unknown
  std::string data_loss;                            // the text of the alarm; empty: none
};
struct DatabaseSize {
  std::uint64_t keys = 0, expiring = 0;
};
struct StatusResult {
  std::string name;
  MemberId id;
  ClusterId cluster;
  Mode mode = Mode::kCp;
  std::string version;  // of Capstan
  std::string role;     // leader, follower, candidate, recovering, learner, witness; AP: replica
  std::string leader_name;  // empty: none known
  MemberId leader;
  std::uint64_t term = 0, index = 0, committed = 0, applied = 0;
  Revision revision;
  Revision compacted;             // CP: history begins here; 0: nothing was compacted
  std::vector<PeerStatus> peers;  // every configured member, itself included, list order
  int voters = 0, reachable = 0, quorum = 0;  // reachable counts itself
  Micros alone_for = -1;  // CP: since when without quorum; AP: since some peer is gone; -1: not
  Durability durability = Durability::kSync;
  std::vector<DatabaseSize> databases;  // included in `keys`; see datatypes/databases.h
  std::uint64_t keys = 0, base_bytes = 0, wal_bytes = 0, table_bytes = 0;
  std::uint64_t expiring_keys = 0;    // keys with a TTL
  std::uint64_t base_live_bytes = 0;  // of base_bytes; the rest is free and will be given back
  std::uint64_t conflicts = 0;        // AP: entries ever recorded
  // Since the start, in all keyspaces.
  std::uint64_t expired_keys = 0, evicted_keys = 0, condition_conflicts = 0;
  std::uint64_t changes = 0;  // the sum of the revisions of all replication groups
  std::uint64_t tombstones = 0;       // AP: of deletes that not every member is known to have yet
  Micros complete_age = -1;           // AP: every write of any member that is older is here
  std::string vector_text;            // AP: version vector, canonical
  std::string digest_text;            // AP: 16 hex digits; equal vectors must mean equal digests
  bool divergence_alarm = false;      // equal history (AP: equal vectors), different contents
  std::uint64_t returned = 0;         // AP: keys that came back after their delete, since the start
  std::uint64_t sync_bytes_in = 0, sync_bytes_out = 0;  // AP level 1: whole messages
  std::uint64_t sync_ident_bytes = 0,
                sync_payload_bytes = 0;  // finding out; key + value bytes sent
  Micros commit_stall = 0;               // CP leader: age of the oldest entry that is not committed
  Micros disk_stall = 0;                 // CP: since the log's disk answered last, while it should
  // Clients' reads and writes that were answered here since the start, refused, or left unknown;
  // and how long half and 99 of 100 of the last whole second's took at most.
  std::uint64_t reads = 0, writes = 0, refused = 0, unknown = 0;
  Micros half_within = 0, most_within = 0;
  // Latency of the successful reads and writes in the last whole second; -1: there were none.
  Micros read_p50 = -1, read_p99 = -1, write_p50 = -1, write_p99 = -1;
  Micros uptime = 0;
  std::uint64_t resident_bytes = 0;                  // memory of the process; 0: unknown
  std::vector<std::string> errors;                   // alarms and notes, as sentences
  std::vector<std::string> warnings;                 // advice that does not make the node unhealthy
  std::uint64_t quota_bytes = 0;                     // the storage quota; 0: none
  int cluster_version = 1, max_cluster_version = 1;  // active, and supported by this node
  std::uint64_t unconverted_stores = 0;  // that use a layout from before cluster version 5
  LifecycleStatus lifecycle;
  std::vector<CatchUpStatus> catch_up;
  Consistency consistency;  // of a request that sets no level
  std::string no_quorum;    // AP: why this node cannot give `quorum`, as a clause; empty: it can
  // The requests since the start, by ConsistencyLevel.
  std::array<std::uint64_t, kConsistencyLevelNames.size()> requests_by_level = {};
};
struct MembersResult {
  std::vector<PeerStatus> members;
  bool peer_tls = false;  // peer addresses are https://
};
struct MemberChangeResult {
  MemberId member;
  std::vector<PeerStatus> members;  // after it
  bool peer_tls = false;            // as in MembersResult
};
// One concurrent loss, body kept.
struct Conflict {
  std::uint64_t number = 0;  // position in this node's log
  std::string key;
  std::string loser_id, winner_id;  // NAME:INCARNATION:SEQUENCE
  std::string loser_value, winner_value;
  bool loser_deletes = false, winner_deletes = false;
  Micros loser_wall = 0, winner_wall = 0;
  std::string rule;  // "lww", "remove-wins" or kOrphanRule
  // If `key` is the internal name of an element: its key, type and field (datatypes/row_name.h).
  std::string collection = {}, type = {}, field = {};
  std::string row = {};  // that internal name, where `key` holds the collection instead
  std::int64_t loser_expires_ms = 0;  // the deadline of a lost string; 0: none
  // Only in the archive: the AP store that has ended, and the prefix of the key's current keyspace.
  std::uint64_t epoch = 0;
  std::string keyspace = {};
};
inline constexpr std::string_view kOrphanRule = "orphan";
// Two replicas have each accepted a conditional write to one key, without seeing the other.
struct ConditionConflict {
  std::string key;
  std::string first_id, second_id;  // as in Conflict
};
struct ConflictsResult {
  std::vector<Conflict> conflicts;
  std::uint64_t total = 0, dropped = 0;  // ever recorded; bodies dropped for the byte budget
  std::vector<ConditionConflict> conditions = {};  // the latest that this node has merged
};
struct SessionResult {
  bool holds = false;  // all that was asked for
  std::string token;   // of all that is here now
  int replicas = 0;
  Micros age = 0;
};
struct ExplainResult {
  struct Part {
    std::string what;  // value, deleted, counted, ends, stays, hash, set, ...
    std::string
        value;        // of "counted" what that node's additions come to, of "ends" seconds from now
    std::string id;   // of the write that said so; empty: of many, or there from the start
    Micros wall = 0;  // when, by its node's clock
    friend bool operator==(const Part&, const Part&) = default;
  };
  std::vector<Part> parts;     // as the key is here; none: it never was, or long ago
  std::vector<Conflict> lost;  // writes of this key that lost here, the newest last
};
// This node's part of the accounts; a run is settled from all nodes' parts together
// (ap/replica/books.h). A write's fate is the first that names it: survived anywhere, expired
// anywhere, and so on; an acknowledged write in none of them is unaccounted for, which is a bug.
struct BooksResult {
  std::vector<std::string> survived;    // ids of the writes now visible, one a live or deleted cell
  std::vector<std::string> expired;     // ids whose key ended by itself and was taken away here
  std::vector<std::string> superseded;  // ids that a write accepted here replaced, having seen them
  std::vector<std::string> lost;        // ids in the conflict log
  std::vector<std::string> merged;      // ids whose effect is part of a number, a set, a flag ...
};
// The same lists, for writes that are asked for by number.
enum class WriteFate : std::uint8_t { kSurvived, kExpired, kSuperseded, kLost, kMerged, kNowhere };
inline constexpr std::size_t kWriteFates = 6;
std::string_view to_text(WriteFate fate);  // survived, ..., nowhere
struct FatesResult {
  struct Run {
    WriteFate fate = WriteFate::kNowhere;
    std::uint64_t count = 0;
    friend bool operator==(const Run&, const Run&) = default;
  };
  std::vector<Run> runs;  // of all ranges, one after the other
  bool all_kept = true;   // false: what is nowhere may have been forgotten for want of space
};
struct EpisodesResult {
  struct Episode {
    std::uint64_t number = 0;        // counts up on this node
    Micros began = 0, ended = 0;     // by its wall clock; `ended` 0: somebody is still away
    bool settled = false;            // since then all copies have met
    std::vector<std::string> away;   // names of the members it did not reach
    std::vector<WriteRange> writes;  // that it accepted; several after an unclean start
    friend bool operator==(const Episode&, const Episode&) = default;
  };
  std::vector<Episode> episodes;  // the latest, oldest first
};

struct ImportResult {
  // Encoded version vectors: the writes that are durable on this node, and on every member.
  std::string held = {}, replicated = {};
  std::uint64_t conflicts = 0;  // ever recorded in this node's conflict log
  bool pending = false;         // some imported conflicts are not durable yet
  bool stores_keys = false;     // the node takes whole keys, and not rows
};

// A reply is handed on many times on its way, and this one is four times as large as all others.
using BoxedStatus = std::shared_ptr<StatusResult>;

using ReplyBody =
    std::variant<std::monostate, RangeResult, PutResult, DeleteRangeResult, TxnResult, BoxedStatus,
                 MembersResult, ConflictsResult, BooksResult, CompactResult, HashResult,
                 LeaseGrantResult, LeaseRevokeResult, LeaseKeepAliveResult, LeaseTimeToLiveResult,
                 LeasesResult, MoveLeaderResult, DefragmentResult, AlarmResult, MemberChangeResult,
                 AuthResult, AuthenticateResult, OutcomeResult, SessionResult, ExplainResult,
                 EpisodesResult, FatesResult, KeyspacesResult, ImportResult>;

// nullptr: it is something else.
inline StatusResult* status_in(const ReplyBody& body) {
  const auto* boxed = std::get_if<BoxedStatus>(&body);
  return boxed == nullptr ? nullptr : boxed->get();
}

struct ReplyHeader {
  ClusterId cluster;
  MemberId member;
  Revision revision;
  Term term;
};

struct Reply {
  Outcome outcome = Outcome::kOk;
  Reason reason = Reason::kNone;
  std::string detail;  // for people: what happened, why with numbers, applied or not, way out
  ReplyHeader header;
  WriteId write_id;       // of an accepted write, also when its outcome is unknown
  Mode mode = Mode::kCp;  // and epoch, of the keyspace that answered; the machine's to say
  Epoch epoch;            // 0: not said yet
  Durability durability = Durability::kSync;
  ConsistencyLevel level = ConsistencyLevel::kUnset;  // that applied; kUnset: the request has none
  bool lacks_leader = false;                // the request failed while it waited for a Raft leader
  int replicas_have = 0, replicas_all = 0;  // writes: known to hold it at the time of the reply, of
  Micros age_at_least = -1;  // serializable reads without a leader: at least this old; -1: current
  ReplyBody body;
  std::shared_ptr<RangeStream> range = {};  // in place of a body: what is too long to be held
  SharedBytes session = {};  // at the level `session`: the token for the client's next request
};

// Requests and replies pass many hands, and each is some hundred bytes: by reference, until
// somebody keeps them.
using Answer = std::move_only_function<void(Reply&&)>;

// What a write is answered that was carried out before under the same id: what it did is not kept.
ReplyBody answer_to_repeated(const RequestBody& body);

Reply already_applied(const RequestBody& body);  // with that body

PeerStatus member_status(const Member& member, MemberId self, bool learner);

Reply succeeded(ReplyBody body);
// A refusal: certainly not applied.
Reply refused(Reason reason, std::string detail);
inline Reply refused(Refusal why) { return refused(why.reason, std::move(why.detail)); }

}  // namespace capstan
