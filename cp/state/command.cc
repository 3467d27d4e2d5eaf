// The field lists in this file declare the layout of commands. The values of their enumerations are
// part of the format. An entry holds up to 256 KiB of commands, or one larger command. A member
// exits at a committed entry that it cannot decode.
//
// - Cluster version 2 adds kind 20, which holds Unix microseconds, and the compare target 5 (last
//   change). It also puts the limits before the kind of a delete or transaction. The standard
//   limits include 1.5 MiB per value and 128 operations.
// - Before the first kind 20, a member behaves as release 0.1.0 does. It skips a malformed body of
//   kinds 1 to 19, and a Redis command without limits has its old effects.
// - A Redis command (kind 17) occurs only in an ordered transaction (kind 16).
// - The leader issues kinds 10, 11 and 20 with a zero write ID. An internal command has an empty
//   user, and a certificate's user has the auth revision 0.
// - Cluster version 4 adds kind 23, which the leader issues likewise. It has no fields.
// - It also adds the prefix 24 before the limits, for RequestLimits::version_4. The prefix 25 means
//   the same, and is followed by the permitted channels as list(b key, b end).
// - It also adds the operation 26, a call of a shared script (cp/state/script_store.h). That is a
//   Redis command, b digest and b source. The source is empty if the script is stored.
// - It also raises the longest list of an ordered transaction from 65,536 to 250,000.
// - Cluster version 5 adds the formats 5 and 6. They have the fields of 3 and 4, and set
//   Command::checks_initial_rules.
// - It also adds kind 27, a batch: b writes (cp/state/write_batch.h). A batch has limits, no
//   request ID, and the write ID of its first write.
// - It also adds the prefixes 28 and 29. They are 24 and 25 for RequestLimits::version_5, and 30
//   can precede them for RequestLimits::no_growth. A put has the flag 8 if it is from Redis, and a
//   compaction can end with v CompactRequest::redis_bytes.
// - An auth secret is a libsodium password hash, or the 32-byte token key for action 0 (enable).
// - A member change (kind 13) is only forwarded to the leader, which appends a configuration
//   (cp/raft/config.cc) instead. That lists the last 1,000 removals in order.
#include "cp/state/command.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/util/check.h"
#include "core/util/fields.h"
#include "core/util/limits.h"
#include "cp/state/keyspace_parts.h"
#include "cp/state/write_batch.h"
#include "datatypes/data_command.h"
#include "datatypes/script_call.h"
#include "engine/request_check.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kCommandFormat = 1;
constexpr std::uint8_t kFormatWithWho = 2;     // behind the request id
constexpr std::uint8_t kFormatsWithEpoch = 2;  // added to one of these: behind that

// Either may precede the kind. The second is followed by the five limits.
constexpr std::uint8_t kWithStandardLimits = 21;
constexpr std::uint8_t kWithOwnLimits = 22;
constexpr std::uint8_t kWithVersion4 = 24, kWithVersion4AndChannels = 25;
constexpr std::uint8_t kWithVersion5 = 28, kWithVersion5AndChannels = 29, kWithNoGrowth = 30;
constexpr RequestLimits kStandardLimits{512 << 20, 64 << 20, 64 << 20};

enum class Kind : std::uint8_t {
  kPut = 1,
  kDelete = 2,
  kTxn = 3,
  kRange = 4,
  kEmpty = 5,
  kCompact = 6,
  kLeaseGrant = 7,
  kLeaseRevoke = 8,
  kLeaseKeepAlive = 9,
  kLeaseTime = 10,
  kLeaseExpiry = 11,
  kAlarm = 12,
  kMemberChange = 13,
  kAuth = 14,
  kOutcome = 15,
  kTxnInOrder = 16,
  kData = 17,
  kKeyspace = 18,
  kKeyspaceStep = 19,
  kWallTime = 20,
  kLastReserved = kWithOwnLimits,
  kLayoutUpgrade = 23,
  kSharedScriptCall = 26,
  kWriteBatch = 27,
};

// The stored kind of each type of CommandBody and RequestOp. A type without one does not compile.
template <class T>
struct StoredAs {
  Kind kind;
};
constexpr std::tuple kKinds{
    StoredAs<PutView>{Kind::kPut},
    StoredAs<PutRequest>{Kind::kPut},
    StoredAs<DeleteRangeRequest>{Kind::kDelete},
    StoredAs<TxnRequest>{Kind::kTxn},
    StoredAs<RangeRequest>{Kind::kRange},
    StoredAs<std::monostate>{Kind::kEmpty},
    StoredAs<CompactRequest>{Kind::kCompact},
    StoredAs<LeaseGrantRequest>{Kind::kLeaseGrant},
    StoredAs<LeaseRevokeRequest>{Kind::kLeaseRevoke},
    StoredAs<LeaseKeepAliveRequest>{Kind::kLeaseKeepAlive},
    StoredAs<LeaseTime>{Kind::kLeaseTime},
    StoredAs<LeaseExpiry>{Kind::kLeaseExpiry},
    StoredAs<AlarmRequest>{Kind::kAlarm},
    StoredAs<MemberChangeRequest>{Kind::kMemberChange},
    StoredAs<AuthRequest>{Kind::kAuth},
    StoredAs<OutcomeRequest>{Kind::kOutcome},
    StoredAs<DataRequest>{Kind::kData},
    StoredAs<KeyspaceRequest>{Kind::kKeyspace},
    StoredAs<KeyspaceStep>{Kind::kKeyspaceStep},
    StoredAs<WallTime>{Kind::kWallTime},
    StoredAs<LayoutUpgrade>{Kind::kLayoutUpgrade},
    StoredAs<WriteBatch>{Kind::kWriteBatch},
};
template <class T>
constexpr Kind kKindOf = std::get<StoredAs<T>>(kKinds).kind;

void fields(auto io, Like<KeyRange> auto& range) {
  io.bytes(range.key);
  io.bytes(range.end);
}

void fields(auto io, Like<PutView, PutRequest> auto& put) {
  io.bytes(put.key);
  io.bytes(put.value);
  io.signed_varint(put.lease);
  io.flags(put.prev_kv, put.ignore_value, put.ignore_lease, put.from_redis);
}

void fields(auto io, Like<DeleteRangeRequest> auto& erase) {
  fields(io, erase.range);
  io.flags(erase.prev_kv);
}

void fields(auto io, Like<RangeRequest> auto& range) {
  fields(io, range.range);
  io.signed_varint(range.limit);
  io.signed_varint(range.revision);
  io.enumeration(range.sort_order, SortOrder::kDescend);
  io.enumeration(range.sort_target, SortTarget::kValue);
  io.flags(range.serializable, range.keys_only, range.count_only);
  io.signed_varint(range.min_mod_revision);
  io.signed_varint(range.max_mod_revision);
  io.signed_varint(range.min_create_revision);
  io.signed_varint(range.max_create_revision);
}

void fields(auto io, Like<DataRequest> auto& data) {
  if constexpr (decltype(io)::kReads) data.args.reserve(8);
  io.list(data.args, kAsBytes);
  if constexpr (decltype(io)::kReads) io.require(command_of(data) != nullptr);
}

void fields(auto io, Like<WriteBatch> auto& batch) {
  io.bytes(batch.writes);
  if constexpr (decltype(io)::kReads) io.require(describe_writes(batch));
}

void fields(auto io, Like<SharedScript> auto& script) {
  io.bytes(script.digest);
  io.bytes(script.source);
}

constexpr auto kAsChannelRange = [](auto io, auto& range) { fields(io, range); };

void fields(auto io, Like<LeaseGrantRequest> auto& grant) {
  io.signed_varint(grant.id);
  io.signed_varint(grant.ttl);
  io.require(grant.id != 0 && grant.ttl >= kLeaseTtlMin && grant.ttl <= kLeaseTtlMax);
}

void fields(auto io, Like<LeaseRevokeRequest, LeaseKeepAliveRequest> auto& lease) {
  io.signed_varint(lease.id);
}

void fields(auto io, Like<WallTime> auto& time) {
  io.varint(time.earliest, kWallTimeMax);
  io.varint(time.latest, kWallTimeMax);
}

void fields(auto io, Like<LeaseExpiry> auto& expiry) {
  io.varint(expiry.term);
  io.signed_varint(expiry.id);
  io.varint(expiry.generation);
}

void fields(auto io, Like<AlarmRequest> auto& alarm) {
  io.enumeration(alarm.action, AlarmRequest::Action::kClear);
  io.require(alarm.action != AlarmRequest::Action::kList);
  io.u64(alarm.member);
  io.enumeration(alarm.type, AlarmType::kCorrupt);
  io.flags(alarm.by_itself);
}

void fields(auto io, Like<MemberChangeRequest> auto& change) {
  io.enumeration(change.action, MemberChangeRequest::Action::kPromote);
  io.u64(change.member);
  io.bytes(change.peer);
  io.flags(change.learner, change.witness, change.confirmed);
  io.require(change.member && change.peer.size() <= kPeerAddressMax);
}

void fields(auto io, Like<AuthRequest> auto& auth) {
  io.enumeration(auth.action, AuthRequest::Action::kRevokePermission);
  io.bytes(auth.user);
  io.bytes(auth.role);
  io.bytes(auth.secret);
  io.enumeration(auth.permission.kind, Permission::Kind::kReadWrite);
  fields(io, auth.permission.range);
}

// Of the two ways to name it the other is empty.
void fields(auto io, Like<OutcomeRequest> auto& outcome) {
  write_id_fields(io, outcome.id, UINT32_MAX);
  io.bytes(outcome.of_request);
  io.require(bool(outcome.id) == outcome.of_request.empty());
}

void fields(auto io, Like<LayoutUpgrade> auto& upgrade) {
  if (!io.has_tail(upgrade.to_pages)) return;
  io.flags(upgrade.to_pages);
  io.require(upgrade.to_pages);
}

void fields(auto io, Like<CompactRequest> auto& compact) {
  io.signed_varint(compact.revision);
  if (io.has_tail(compact.redis_bytes.has_value())) io.varint(io.content(compact.redis_bytes));
}

void fields(auto, Like<std::monostate> auto&) {}
void fields(auto io, Like<LeaseTime> auto& time) { io.varint(time.time, kLeaseTimeMax); }
void fields(auto io, Like<KeyspaceRequest> auto& keyspace) { change_fields(io, keyspace); }
void fields(auto io, Like<KeyspaceStep> auto& step) { step_fields(io, step); }

constexpr auto kAsCompare = [](auto io, auto& compare) {
  io.enumeration(compare.result, CompareResult::kNotEqual);
  io.enumeration(compare.target, CompareTarget::kLastChange);
  fields(io, compare.range);
  io.signed_varint(compare.number);
  io.bytes(compare.value);
};

// The kind and the fields. `depth` is the number of transactions around the operation.
void operation_fields(FieldWriter io, const RequestOp& op, std::size_t depth);
void operation_fields(FieldReader io, RequestOp& op, std::size_t depth);

// The kind determines `in_order`.
void fields(auto io, Like<TxnRequest> auto& txn, std::size_t depth = 1) {
  const std::size_t most = kBulkOpsMax;  // decode_command() applies the command's limit
  const auto operation = [depth](auto stream, auto& op) { operation_fields(stream, op, depth); };
  io.list(txn.compare, kAsCompare, most);
  io.list(txn.success, operation, most);
  io.list(txn.failure, operation, most);
}

template <class T>
void write_body(FieldWriter io, const T& body) {
  Kind kind = kKindOf<T>;
  if constexpr (std::same_as<T, TxnRequest>) kind = body.in_order ? Kind::kTxnInOrder : kind;
  io.u8(kind);
  fields(io, body);
}

// Rejects a kind that `body` cannot hold.
template <class... Types>
void read_body(FieldReader io, Kind kind, std::variant<Types...>& body, std::size_t depth) {
  if (kind == Kind::kTxn || kind == Kind::kTxnInOrder) {
    if (depth >= kTxnDepthMax) return io.require(false);
    TxnRequest& txn = body.template emplace<TxnRequest>();
    txn.in_order = kind == Kind::kTxnInOrder;
    return fields(io, txn, depth + 1);
  }
  io.require(
      ((kind == kKindOf<Types> && (fields(io, body.template emplace<Types>()), true)) || ...));
}

void operation_fields(FieldWriter io, const RequestOp& op, std::size_t /*depth*/) {
  if (const auto* call = std::get_if<DataRequest>(&op.op); call != nullptr && call->script) {
    const Kind kind = Kind::kSharedScriptCall;
    io.u8(kind);
    fields(io, *call);
    return fields(io, *call->script);
  }
  std::visit([io](const auto& body) { write_body(io, body); }, op.op);
}

void operation_fields(FieldReader io, RequestOp& op, std::size_t depth) {
  Kind kind = Kind::kEmpty;
  io.u8(kind);
  if (kind != Kind::kSharedScriptCall) return read_body(io, kind, op.op, depth);
  DataRequest& call = op.op.emplace<DataRequest>();
  SharedScript script;
  fields(io, call);
  fields(io, script);
  io.require(command_of(call) != nullptr && is_script(*command_of(call)));
  call.script = std::make_shared<const SharedScript>(std::move(script));
}

template <class T, class... Types>
void write_request(FieldWriter io, const T& body, std::type_identity<std::variant<Types...>>) {
  constexpr bool kLogged = OneOf<T, PutRequest, Types...>;
  CAPSTAN_ASSERT(kLogged);
  if constexpr (kLogged) write_body(io, body);
}

void head_fields(auto io, auto& id, auto& request_id, auto& who, auto& knows,
                 bool& checks_initial_rules) {
  unsigned format = who ? kFormatWithWho : kCommandFormat;
  if (knows > Epoch{1}) format += (checks_initial_rules ? 2 : 1) * kFormatsWithEpoch;
  io.u8(format, kFormatWithWho + 2 * kFormatsWithEpoch);
  checks_initial_rules = format > 2 * kFormatsWithEpoch;
  io.require(format >= kCommandFormat);
  write_id_fields(io, id, UINT32_MAX);
  io.bytes(request_id);
  if (format >= kFormatWithWho && (format - kFormatWithWho) % kFormatsWithEpoch == 0) {
    auto& principal = io.content(who);
    io.bytes(principal.name);
    io.varint(principal.since);
  }
  if (format > kFormatsWithEpoch) io.varint(knows);
}

Kind read_command_head(Reader& in, Command& command) {
  head_fields(Fields(in), command.id, command.request_id, command.who, command.knows,
              command.checks_initial_rules);
  std::uint8_t kind = in.u8();
  const bool no_growth = kind == kWithNoGrowth;
  if (no_growth) kind = in.u8();
  const bool version_5 = kind == kWithVersion5 || kind == kWithVersion5AndChannels;
  const bool version_4 = version_5 || kind == kWithVersion4 || kind == kWithVersion4AndChannels;
  if (no_growth && !version_5) in.reject();
  if (kind == kWithVersion4AndChannels || kind == kWithVersion5AndChannels)
    Fields(in).list(command.channels.emplace(), kAsChannelRange);
  if (version_4) kind = in.u8();
  if (kind == kWithStandardLimits) command.limits = kStandardLimits;
  if (kind == kWithOwnLimits) {
    command.limits =
        RequestLimits{in.varint(), in.varint(), in.varint(), {in.varint(), in.varint()}};
  }
  if (version_4 && !command.limits) in.reject();
  if (command.limits) {
    command.limits->version_4 = version_4;
    command.limits->version_5 = version_5;
    command.limits->no_growth = no_growth;
  }
  return static_cast<Kind>(command.limits ? in.u8() : kind);
}

void put_limits(std::string& out, RequestLimits limits,
                const std::optional<std::vector<KeyRange>>& channels) {
  if (std::exchange(limits.no_growth, false)) put_u8(out, kWithNoGrowth);
  const bool version_5 = std::exchange(limits.version_5, false);
  if (std::exchange(limits.version_4, false)) {
    put_u8(out, version_5 ? (channels ? kWithVersion5AndChannels : kWithVersion5)
                          : (channels ? kWithVersion4AndChannels : kWithVersion4));
    if (channels) Fields(out).list(*channels, kAsChannelRange);
  }
  if (limits == kStandardLimits) return put_u8(out, kWithStandardLimits);
  put_u8(out, kWithOwnLimits);
  put_varint(out, limits.read_bytes);
  put_varint(out, limits.reply_bytes);
  put_varint(out, limits.write_bytes);
  put_varint(out, limits.input.request_bytes);
  put_varint(out, limits.input.txn_ops);
}

bool has_more_operations(const TxnRequest& txn, std::size_t most) {
  const auto nested_has_more = [most](const RequestOp& op) {
    const auto* nested = std::get_if<TxnRequest>(&op.op);
    return nested != nullptr && has_more_operations(*nested, most);
  };
  const std::size_t longest =
      std::max({txn.compare.size(), txn.success.size(), txn.failure.size()});
  return (!txn.in_order && longest > most) || std::ranges::any_of(txn.success, nested_has_more) ||
         std::ranges::any_of(txn.failure, nested_has_more);
}

// A command of the leader, without an ID or a user.
std::string encode_leader_command(const auto& body) {
  std::string out;
  Command head{};
  head_fields(Fields(out), head.id, head.request_id, head.who, head.knows,
              head.checks_initial_rules);
  write_body(Fields(out), body);
  return out;
}

}  // namespace

PutView view_of(const PutRequest& put) {
  return {put.key, put.value, put.lease, put.prev_kv, put.ignore_value, put.ignore_lease,
          put.from_redis};
}

std::string encode_command(const WriteId& id, ByteView request_id, const RequestBody& body,
                           const std::optional<Principal>& who, Epoch knows,
                           const std::optional<RequestLimits>& limits,
                           const std::optional<std::vector<KeyRange>>& channels,
                           bool checks_initial_rules) {
  std::string out;
  out.reserve(64 + request_id.size() + request_bytes(body));
  head_fields(Fields(out), id, request_id, who, knows, checks_initial_rules);
  if (limits) put_limits(out, *limits, channels);
  constexpr std::type_identity<CommandBody> kCommands;
  std::visit([&](const auto& request) { write_request(Fields(out), request, kCommands); }, body);
  return out;
}

std::string encode_batch(const Command& command) {
  CAPSTAN_ASSERT(command.limits && command.request_id.empty());
  const auto& batch = std::get<WriteBatch>(command.body);
  std::string out;
  out.reserve(64 + batch.writes.size());
  bool checks_initial_rules = command.checks_initial_rules;
  head_fields(Fields(out), command.id, command.request_id, command.who, command.knows,
              checks_initial_rules);
  put_limits(out, *command.limits, std::nullopt);
  write_body(Fields(out), batch);
  return out;
}

std::string encode_command(const LeaseTime& time) { return encode_leader_command(time); }
std::string encode_command(const WallTime& time) { return encode_leader_command(time); }
std::string encode_command(const LeaseExpiry& expiry) { return encode_leader_command(expiry); }
std::string encode_command(const LayoutUpgrade& upgrade) { return encode_leader_command(upgrade); }

std::optional<Command> decode_command(ByteView bytes) {
  Reader in(bytes);
  Command command;
  const Kind kind = read_command_head(in, command);
  read_body(Fields(in), kind, command.body, 0);
  if (!in.done()) return std::nullopt;
  if (kind == Kind::kWriteBatch && (!command.limits || !command.request_id.empty())) {
    return std::nullopt;
  }
  const auto* txn = std::get_if<TxnRequest>(&command.body);
  const std::size_t most = command.limits ? command.limits->input.txn_ops : kTxnOpsMax;
  if (txn != nullptr && has_more_operations(*txn, most)) return std::nullopt;
  return command;
}

ByteView first_key_of(ByteView bytes) {
  Reader in(bytes);
  Command command;
  const Kind kind = read_command_head(in, command);
  if (kind == Kind::kPut) return in.bytes();
  if (ByteView key; kind == Kind::kWriteBatch) {
    keys_of_writes(in.bytes(), {&key, 1});
    return key;
  }
  if (kind != Kind::kTxnInOrder || in.varint() != 0) return {};  // the comparisons
  in.varint();
  if (static_cast<Kind>(in.u8()) != Kind::kData || in.varint() < 2) return {};
  in.bytes();
  const ByteView argument = in.bytes();
  return argument.size() <= kKeyBytesMax ? argument : ByteView();
}

WriteId write_id_of(ByteView bytes) {
  Reader in(bytes);
  Command command;
  read_command_head(in, command);
  return command.id;
}

bool may_be_suspended(ByteView bytes) {
  Reader in(bytes);
  Command command;
  const Kind kind = read_command_head(in, command);
  return kind == Kind::kTxn || kind == Kind::kTxnInOrder || kind == Kind::kDelete ||
         kind == Kind::kWriteBatch || kind == Kind::kLeaseRevoke || kind == Kind::kLeaseExpiry;
}

bool is_version_1_kind(ByteView bytes) {
  Reader in(bytes);
  Command command;
  const Kind kind = read_command_head(in, command);
  return in.ok() && !command.limits && kind >= Kind::kPut && kind <= Kind::kKeyspaceStep;
}

}  // namespace capstan::cp
