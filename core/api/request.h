// What a client may ask; what it is answered is in core/api/reply.h. One vocabulary for gRPC, RESP,
// HTTP, both engines, the simulator and the lab. The shapes and their meaning are etcd's v3 API
// where it has them.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/traits.h"
#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan {

// ---- Data ---------------------------------------------------------------------------------------

// [key, end): end empty means exactly `key`; end "\0" means every key >= `key`.
struct KeyRange {
  std::string key;
  std::string end;
};

enum class SortOrder : std::uint8_t { kNone, kAscend, kDescend };
enum class SortTarget : std::uint8_t { kKey, kVersion, kCreate, kMod, kValue };

struct RangeRequest {
  KeyRange range;
  std::int64_t limit = 0;     // 0: none
  std::int64_t revision = 0;  // <= 0: now
  SortOrder sort_order = SortOrder::kNone;
  SortTarget sort_target = SortTarget::kKey;
  bool serializable = false;
  bool keys_only = false;
  bool count_only = false;
  std::int64_t min_mod_revision = 0, max_mod_revision = 0;        // 0: no filter
  std::int64_t min_create_revision = 0, max_create_revision = 0;  // 0: no filter
};
struct PutRequest {
  std::string key;
  std::string value;
  std::int64_t lease = 0;
  bool prev_kv = false;
  bool ignore_value = false;
  bool ignore_lease = false;
  bool from_redis = false;  // from cluster version 5; see cp/state/redis_history.h
};
struct DeleteRangeRequest {
  KeyRange range;
  bool prev_kv = false;
};

enum class CompareResult : std::uint8_t { kEqual, kGreater, kLess, kNotEqual };
enum class CompareTarget : std::uint8_t {
  kVersion,
  kCreate,
  kMod,
  kValue,
  kLease,
  // For WATCH: the last revision that changed one key of any type, its TTL or its existence.
  kLastChange,
};
struct Compare {
  CompareResult result = CompareResult::kEqual;
  CompareTarget target = CompareTarget::kVersion;
  KeyRange range;
  std::int64_t number = 0;  // version, create, mod, lease
  std::string value;        // kValue
};
struct RequestOp;
struct TxnRequest {
  std::vector<Compare> compare;
  std::vector<RequestOp> success;
  std::vector<RequestOp> failure;
  // As Redis has it: each operation, and a transaction within, sees what those before it did, and a
  // key may be written again. Else as etcd: everything is decided on the state before.
  bool in_order = false;
};
// A Lua script that many calls share.
struct SharedScript {
  std::string digest;  // SHA-1, in hexadecimal
  std::string source;  // empty in a Raft command that names a stored script
  bool names_pubsub = false;  // not logged; see net/resp/resp_channel_snapshot.h
};
// A command on numbers and collections, as Redis's clients give it: its name in lower case, then
// its arguments (datatypes/data_command.h). Only within a transaction in order.
struct DataRequest {
  std::vector<std::string> args;
  std::shared_ptr<const SharedScript> script = {};  // see datatypes/script_call.h
};
struct RequestOp {
  std::variant<std::monostate, RangeRequest, PutRequest, DeleteRangeRequest, TxnRequest,
               DataRequest>
      op;
};

// Forgets what history holds below a revision: of each key the newest version at or below it stays.
struct CompactRequest {
  std::int64_t revision = 0;
  bool physical = false;  // answered only when what is forgotten has left this node's disk
  // Only a leader sets it, to release only the history of Redis writes (cp/state/redis_history.h).
  std::optional<std::uint64_t> redis_bytes = {};
};

// The digest of every change up to a revision, by which members can be compared.
struct HashRequest {
  std::int64_t revision = 0;  // <= 0: now
};

// ---- Leases: keys that live as long as their owner says so --------------------------------------

struct LeaseGrantRequest {
  std::int64_t ttl = 0;  // seconds; what is below kLeaseTtlMin is raised to it
  std::int64_t id = 0;   // 0: chosen by the node
};
// Ends the lease and deletes its keys, in one revision.
struct LeaseRevokeRequest {
  std::int64_t id = 0;
};
struct LeaseKeepAliveRequest {
  std::int64_t id = 0;
};
struct LeaseTimeToLiveRequest {
  std::int64_t id = 0;
  bool keys = false;  // name the keys too
};
struct LeasesRequest {};

// ---- Members and their disks --------------------------------------------------------------------

// Answered once the target leads. Only the leader takes it.
struct MoveLeaderRequest {
  MemberId target;
};
// Answered once the change is in force everywhere that counts; one at a time.
struct MemberChangeRequest {
  enum class Action : std::uint8_t { kAdd, kRemove, kUpdate, kPromote };
  Action action = Action::kAdd;
  MemberId member = {};   // added: 0, its id is drawn
  std::string peer = {};  // host:port; added or updated
  bool learner = false;   // added: stays one until somebody promotes it; else it does so by itself
  bool witness = false;   // added: is to vote, and to hold no data
  bool force = false;     // AP, removed: though most of the others do not answer either
  // Set only by nodes, from cluster version 2. Removal: the member has handed over its data.
  // Update: the member already uses the address, even if another member is still listed there.
  bool confirmed = false;
};
// There is nothing to do: space comes back by itself.
struct DefragmentRequest {};

enum class AlarmType : std::uint8_t { kNone, kNoSpace, kCorrupt };
struct MemberAlarm {
  MemberId member;
  AlarmType type = AlarmType::kNone;
  friend auto operator<=>(const MemberAlarm&, const MemberAlarm&) = default;
};
struct AlarmRequest {
  enum class Action : std::uint8_t { kList, kRaise, kClear };
  Action action = Action::kList;
  MemberId member;                    // listing: 0 is all
  AlarmType type = AlarmType::kNone;  // listing: kNone is all; else nothing happens
  bool by_itself = false;             // the member's own word, which it takes back
};

// ---- Who may ask --------------------------------------------------------------------------------

struct Permission {
  enum class Kind : std::uint8_t { kRead, kWrite, kReadWrite };
  Kind kind = Kind::kRead;
  KeyRange range;
};
// Of Permission::Kind, as people write them.
inline constexpr std::array<std::string_view, 3> kAccessWords{"read", "write", "readwrite"};
// Users have roles, roles have permissions. Nothing is asked of anybody until auth is enabled.
struct AuthRequest {
  enum class Action : std::uint8_t {
    // changes
    kEnable,
    kDisable,
    kAddUser,
    kDeleteUser,
    kSetPassword,
    kGrantRole,
    kRevokeRole,
    kAddRole,
    kDeleteRole,
    kGrantPermission,
    kRevokePermission,
    // questions
    kStatus,
    kUser,
    kUsers,
    kRole,
    kRoles,
  };
  Action action = Action::kStatus;
  std::string user = {};
  std::string role = {};
  // At the door a password; the engine is given its hash, and when auth is enabled the key that
  // signs tokens. Empty: who has none cannot log in, but may be known by a certificate.
  std::string secret = {};
  Permission permission = {};
  bool hashed = false;  // the client has sent a bcrypt hash as `secret`; not stored in the log
};
// The door asks with the password. The engine does not look at it: it answers with a token and the
// hash the password must have.
struct AuthenticateRequest {
  std::string user;
  std::string password;
};

class ReplyGate;  // core/api/reply_gate.h

// Whom a client says it is. Its name in a certificate counts where no token is given.
struct Caller {
  std::string token = {};
  std::string certificate_name = {};
  bool node_itself = false;  // never set by a door: what a node does of its own accord
  std::shared_ptr<ReplyGate> gate = {};  // of the client connection; null: no back-pressure
  // The token's age is ignored: it belongs to an open Redis connection, or the node has checked it.
  bool token_in_use = false;
  std::shared_ptr<const struct VerifiedToken> verified = {};  // see Tokens::authenticate()
};

// ---- Keyspaces (core/api/keyspace.h) ----------------------------------------------------------------

struct KeyspaceRequest {
  // kSwitch: into the rule's mode. It begins; the rules say when it is over.
  // kOrphans to kDropOrphans: of what members alone had.
  enum class Action : std::uint8_t {
    kCreate,
    kDrop,
    kSwitch,
    kList,
    kOrphans,
    kMergeOrphans,
    kDropOrphans,
    kObstacles,     // what the node asked has that keeps it from the rule's mode
    kCertificates,  // its rule in each epoch that began with a change of mode
    kConfigure,     // sets the rule's given `scripts` and `options`, or else its levels
  };
  Action action = Action::kList;
  // Its prefix, mode and what it is created with; dropped, with all its keys: its prefix.
  KeyspaceRule rule = {};
  Micros wall = 0;        // of the leader, as it puts it into the log
  std::string from = {};  // kObstacles: the name of the first row to look at
};
// What nodes put into the log by themselves while a keyspace changes its mode (node/machine/mode_switch.h).
// No client's.
struct KeyspaceStep {
  enum class Kind : std::uint8_t {
    kReport,   // a member's word on its copy; leaving: that it has made ready for one
    kLeave,    // leaving: it is in AP mode from here on
    kForget,   // AP: some of what the log held of it goes
    kCarry,    // returning: what the log has otherwise, in batches
    kFence,    // returning: no member takes writes any more
    kArrive,   // fenced: the log has it all
    kAbort,    // returning: it stays in AP mode
    kAccount,  // a member's word on its clients' writes around the last change
    kOrphans,  // of a member that was left out: what it alone had, in batches
    kConflicts,  // cluster version 4: `rows` for cp/state/conflict_archive.h, of the store `about`
  };
  Kind kind = Kind::kReport;
  std::string prefix;
  Epoch about;           // KeyspaceRule::asked(); else it comes too late
  CopyReport copy = {};  // kReport
  // kForget, kArrive: whose copies must be equal. The leader's word, since not every node that
  // applies the log knows who was a member then.
  std::vector<MemberId> members = {};
  std::uint64_t batch = 0;  // kCarry: its number, from 0; kArrive: how many there were
  std::vector<std::pair<std::string, std::string>> rows = {};  // kCarry: name and value
  std::vector<std::string> gone = {};                          // kCarry: names
  WriteAccount writes = {};                                    // kAccount
  std::vector<Orphan> orphans = {};                            // kOrphans
  // kCarry, where members are left out: numbers that they may have added to, as the group has them.
  std::vector<std::pair<std::string, std::string>> counters = {};
  bool last = false;  // kOrphans: that was all
  Micros wall = 0;    // kLeave, kArrive: of the leader
  std::uint64_t siblings_dropped = 0;  // kArrive
};

// ---- What became of a write ---------------------------------------------------------------------

// Of a write by its id, or of the request that a client gave its own id. What has not been applied
// never will be once this is answered: asking decides it.
struct OutcomeRequest {
  std::string write = {};       // NAME:INCARNATION:SEQUENCE, as people see it
  WriteId id = {};              // of `write`; the node's to find
  std::string of_request = {};  // in its place
};
// ---- People, the lab and tools ------------------------------------------------------------------

struct StatusRequest {
  bool needs_login = false;  // for DBSIZE and INFO
};
struct MembersRequest {};
struct ConflictsRequest {
  std::uint64_t after = 0;  // entry number to start behind; 0: from the first that is kept
  std::size_t limit = 1000;
  bool archive = false;  // the entries of AP stores that have ended, and the orphans
};
// What became of writes; the scorecard asks every node after a heal.
struct BooksRequest {};
// Why a key is as it is here (AP).
struct ExplainRequest {
  std::string key;
};
// When members were out of reach of this node, and what it accepted meanwhile (AP).
struct EpisodesRequest {};
// The writes of one actor after `after`, up to `upto`.
struct WriteRange {
  Actor actor;
  Sequence after, upto;
  friend bool operator==(const WriteRange&, const WriteRange&) = default;
};
// What became of all these writes, as far as this node's books say (AP).
struct FatesRequest {
  std::vector<WriteRange> writes;
};

// One piece of the writes in another data directory (AP, ap/engine/importer.h). A request without
// bytes only asks for the result.
struct ImportRequest {
  Number<ImportRequest> session = {};
  std::uint64_t number = 0;  // of the piece in its session
  std::string bytes = {};
  bool ends_chunk = false;
  std::string omitted = {};  // an encoded version vector that the replica must cover
  bool conflicts = false;  // the chunk holds entries of the conflict log instead of a sync
  std::uint64_t ended_epoch = 0;  // they belong to this AP store, which a switch has ended
};

// What a client takes along from node to node (AP mode, ap/engine/sessions.h). Answered once all of it
// holds at this node, or when the time is over, with what does.
struct SessionRequest {
  std::string after = {};  // a token: what its holder has seen is here
  int replicas = 0;        // so many nodes hold all that was written here so far
  Micros age = -1;         // every write of any member that is older is here; -1: any
  Micros wait = 0;
};

// ---- A request ----------------------------------------------------------------------------------

// Add a new type at the end: the order of the types that CP logs is stored (cp/state/command.h).
using RequestBody =
    std::variant<RangeRequest, PutRequest, DeleteRangeRequest, TxnRequest, StatusRequest,
                 MembersRequest, ConflictsRequest, BooksRequest, CompactRequest, HashRequest,
                 LeaseGrantRequest, LeaseRevokeRequest, LeaseKeepAliveRequest,
                 LeaseTimeToLiveRequest, LeasesRequest, MoveLeaderRequest, DefragmentRequest,
                 AlarmRequest, MemberChangeRequest, AuthRequest, AuthenticateRequest,
                 OutcomeRequest, SessionRequest, ExplainRequest, EpisodesRequest, FatesRequest,
                 KeyspaceRequest, KeyspaceStep, ImportRequest>;

// One entry for each type of RequestBody. A type without an entry does not compile.
namespace traits {
template <class T>
constexpr RequestTraits entry() = delete;
#define CAPSTAN_REQUEST(Type, ...)        \
  template <>                             \
  constexpr RequestTraits entry<Type>() { \
    return {__VA_ARGS__};                 \
  }                                       \
  static_assert(true)
CAPSTAN_REQUEST(RangeRequest, kReads, kKeys, kItsKeys, kCpQuorum, kInAp, kGet);
CAPSTAN_REQUEST(PutRequest, kAddsData, kKeys, kItsKeys, kCpQuorum, kInAp, kPut);
CAPSTAN_REQUEST(DeleteRangeRequest, kWrites, kKeys, kItsKeys, kCpQuorum, kInAp, kDelete);
CAPSTAN_REQUEST(TxnRequest, kMayWrite, kKeys, kItsKeys, kCpQuorum, kInAp, kTxn);
CAPSTAN_REQUEST(StatusRequest, kReads, kNode, kByAction, kNotInCp, kNotInAp, kOther);
CAPSTAN_REQUEST(MembersRequest, kReads, kNode, kPublic, kNotInCp, kNotInAp, kOther);
CAPSTAN_REQUEST(ConflictsRequest, kReads, kGroup, kReadAllKeys, kNotInCp, kInAp, kOther);
CAPSTAN_REQUEST(BooksRequest, kReads, kGroup, kLogin, kNotInCp, kInAp, kOther);
CAPSTAN_REQUEST(CompactRequest, kWrites, kRaftLog, kLogin, kCpQuorum, kNotInAp, kCompact);
CAPSTAN_REQUEST(HashRequest, kReads, kGroup, kRoot, kCpLocal, kNotInAp, kOther);
CAPSTAN_REQUEST(LeaseGrantRequest, kAddsData, kGroup, kLogin, kCpQuorum, kInAp, kLease);
CAPSTAN_REQUEST(LeaseRevokeRequest, kWrites, kGroup, kItsKeys, kCpQuorum, kInAp, kLease);
CAPSTAN_REQUEST(LeaseKeepAliveRequest, kWrites, kGroup, kLogin, kCpQuorum, kInAp, kLease);
CAPSTAN_REQUEST(LeaseTimeToLiveRequest, kReads, kGroup, kItsKeys, kCpQuorum, kInAp, kOther);
CAPSTAN_REQUEST(LeasesRequest, kReads, kGroup, kLogin, kCpQuorum, kInAp, kOther);
CAPSTAN_REQUEST(MoveLeaderRequest, kWrites, kGroup, kRoot, kCpLocal, kNotInAp, kOther);
CAPSTAN_REQUEST(DefragmentRequest, kReads, kGroup, kRoot, kCpLocal, kInAp, kOther);
CAPSTAN_REQUEST(AlarmRequest, kMayWrite, kRaftLog, kByAction, kCpQuorum, kInAp, kOther);
CAPSTAN_REQUEST(MemberChangeRequest, kWrites, kGroup, kRoot, kCpQuorum, kInAp, kOther);
CAPSTAN_REQUEST(AuthRequest, kMayWrite, kUsers, kByAction, kCpQuorum, kInAp, kOther);
CAPSTAN_REQUEST(AuthenticateRequest, kReads, kUsers, kPublic, kCpQuorum, kInAp, kOther);
CAPSTAN_REQUEST(OutcomeRequest, kWrites, kRaftLog, kLogin, kCpQuorum, kNotInAp, kOther);
CAPSTAN_REQUEST(SessionRequest, kReads, kGroup, kLogin, kNotInCp, kInAp, kOther);
CAPSTAN_REQUEST(ExplainRequest, kReads, kKeys, kItsKeys, kNotInCp, kInAp, kOther);
CAPSTAN_REQUEST(EpisodesRequest, kReads, kGroup, kLogin, kNotInCp, kInAp, kOther);
CAPSTAN_REQUEST(FatesRequest, kReads, kGroup, kLogin, kNotInCp, kInAp, kOther);
CAPSTAN_REQUEST(KeyspaceRequest, kMayWrite, kRaftLog, kByAction, kCpLocal, kNotInAp, kOther);
CAPSTAN_REQUEST(KeyspaceStep, kWrites, kGroup, kRoot, kCpQuorum, kNotInAp, kOther);
CAPSTAN_REQUEST(ImportRequest, kAddsData, kGroup, kRoot, kNotInCp, kInAp, kOther);
#undef CAPSTAN_REQUEST
}  // namespace traits

template <class T>
inline constexpr RequestTraits kTraits = traits::entry<T>();

template <class... Types>
const RequestTraits& traits_of(const std::variant<Types...>& body) {
  static constexpr std::array kTable{kTraits<Types>...};
  return kTable[body.index()];
}

struct Request {
  RequestBody body;
  std::string request_id;  // the client's own; a retry with the same id applies once; empty: none
  Micros timeout = 0;      // from arrival; 0: the server's own limit
  Epoch epoch{};           // the keyspace epoch the client believes in; 0: any
  Caller caller;
  // A token (SessionRequest). Carried out once this node has seen what it covers.
  std::string after = {};
  // Given by an asker who takes a long range slice by slice, as Reply::range: notes that there may
  // be more to take.
  std::function<void()> more_ready = {};
  Consistency consistency = {};  // of the client; the defaults supply an unset part
  Consistency levels = {};       // that the engine must give; the node sets them
  bool wants_token = false;      // the protocol can return Reply::session
  // It is pipelined behind a CP write. It keeps its place among the node's writes, also as a read.
  bool follows_write = false;
  bool is_over_quota = false;  // the node sets it if the keyspace has no room for more data
};

// The order that the node has given to a request, relative to the later requests of its connection.
// A protocol that promises order holds back the others until the request is answered.
enum class Sequencing : std::uint8_t {
  kTotal,       // AP: it has run, or precedes them in the engine's queue
  kWithinKind,  // CP: writes follow the log, and reads have their own queue
  kNone,        // it waits at the node, or may be submitted again
};

// The id of a lease or member as etcd's tools write it, 16 hex digits; fewer are read, too.
std::string id_text(std::int64_t id);
template <class Tag>
std::string id_text(Number<Tag> id) {
  return id_text(static_cast<std::int64_t>(id.value));
}
std::optional<std::int64_t> id_of_text(std::string_view text);

}  // namespace capstan
