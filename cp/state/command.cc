#include "cp/state/command.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "cp/state/keyspace_parts.h"
#include "datatypes/data_command.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kCommandFormat = 1;
constexpr std::uint8_t kFormatWithWho = 2;     // behind the request id
constexpr std::uint8_t kFormatsWithEpoch = 2;  // added to one of these: behind that

// Either may precede the kind. The second is followed by the three limits.
constexpr std::uint8_t kWithStandardLimits = 21;
constexpr std::uint8_t kWithOwnLimits = 22;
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
};

void put_kind(std::string& out, Kind kind) { put_u8(out, static_cast<std::uint8_t>(kind)); }
// Signed numbers are nearly always small and not negative, but must survive if they are.
void put_signed(std::string& out, std::int64_t v) {
  put_varint(out, (static_cast<std::uint64_t>(v) << 1) ^ static_cast<std::uint64_t>(v >> 63));
}
std::int64_t read_signed(Reader& in) {
  const std::uint64_t v = in.varint();
  return static_cast<std::int64_t>(v >> 1) ^ -static_cast<std::int64_t>(v & 1);
}

void put_range(std::string& out, const KeyRange& range) {
  put_bytes(out, range.key);
  put_bytes(out, range.end);
}
KeyRange read_range(Reader& in) {
  KeyRange range;
  range.key = in.bytes();
  range.end = in.bytes();
  return range;
}

void encode(std::string& out, const PutView& put) {
  put_bytes(out, put.key);
  put_bytes(out, put.value);
  put_signed(out, put.lease);
  put_u8(out,
         static_cast<std::uint8_t>(put.prev_kv | put.ignore_value << 1 | put.ignore_lease << 2));
}
PutView decode_put(Reader& in) {
  PutView put;
  put.key = in.bytes();
  put.value = in.bytes();
  put.lease = read_signed(in);
  const std::uint8_t flags = read_flags(in, 7);
  put.prev_kv = flags & 1;
  put.ignore_value = flags & 2;
  put.ignore_lease = flags & 4;
  return put;
}

void encode(std::string& out, const DeleteRangeRequest& erase) {
  put_range(out, erase.range);
  put_u8(out, erase.prev_kv);
}
DeleteRangeRequest decode_delete(Reader& in) {
  DeleteRangeRequest erase;
  erase.range = read_range(in);
  erase.prev_kv = read_flags(in, 1);
  return erase;
}

void encode(std::string& out, const RangeRequest& range) {
  put_range(out, range.range);
  put_signed(out, range.limit);
  put_signed(out, range.revision);
  put_u8(out, static_cast<std::uint8_t>(range.sort_order));
  put_u8(out, static_cast<std::uint8_t>(range.sort_target));
  put_u8(out, static_cast<std::uint8_t>(range.serializable | range.keys_only << 1 |
                                        range.count_only << 2));
  put_signed(out, range.min_mod_revision);
  put_signed(out, range.max_mod_revision);
  put_signed(out, range.min_create_revision);
  put_signed(out, range.max_create_revision);
}
RangeRequest decode_range(Reader& in) {
  RangeRequest range;
  range.range = read_range(in);
  range.limit = read_signed(in);
  range.revision = read_signed(in);
  range.sort_order = read_enum(in, SortOrder::kDescend);
  range.sort_target = read_enum(in, SortTarget::kValue);
  const std::uint8_t flags = read_flags(in, 7);
  range.serializable = flags & 1;
  range.keys_only = flags & 2;
  range.count_only = flags & 4;
  range.min_mod_revision = read_signed(in);
  range.max_mod_revision = read_signed(in);
  range.min_create_revision = read_signed(in);
  range.max_create_revision = read_signed(in);
  return range;
}

void encode(std::string& out, const Compare& compare) {
  put_u8(out, static_cast<std::uint8_t>(compare.result));
  put_u8(out, static_cast<std::uint8_t>(compare.target));
  put_range(out, compare.range);
  put_signed(out, compare.number);
  put_bytes(out, compare.value);
}
Compare decode_compare(Reader& in) {
  Compare compare;
  compare.result = read_enum(in, CompareResult::kNotEqual);
  compare.target = read_enum(in, CompareTarget::kLease);
  compare.range = read_range(in);
  compare.number = read_signed(in);
  compare.value = in.bytes();
  return compare;
}

// With its kind.
void encode(std::string& out, const TxnRequest& txn);

void encode(std::string& out, const RequestOp& op) {
  if (const auto* range = std::get_if<RangeRequest>(&op.op)) {
    put_kind(out, Kind::kRange);
    encode(out, *range);
  } else if (const auto* put = std::get_if<PutRequest>(&op.op)) {
    put_kind(out, Kind::kPut);
    encode(out, view_of(*put));
  } else if (const auto* erase = std::get_if<DeleteRangeRequest>(&op.op)) {
    put_kind(out, Kind::kDelete);
    encode(out, *erase);
  } else if (const auto* txn = std::get_if<TxnRequest>(&op.op)) {
    encode(out, *txn);
  } else if (const auto* data = std::get_if<DataRequest>(&op.op)) {
    put_kind(out, Kind::kData);
    put_varint(out, data->args.size());
    for (const std::string& arg : data->args) put_bytes(out, arg);
  } else {
    put_kind(out, Kind::kEmpty);
  }
}

void encode(std::string& out, const TxnRequest& txn) {
  put_kind(out, txn.in_order ? Kind::kTxnInOrder : Kind::kTxn);
  put_varint(out, txn.compare.size());
  for (const Compare& compare : txn.compare) encode(out, compare);
  put_varint(out, txn.success.size());
  for (const RequestOp& op : txn.success) encode(out, op);
  put_varint(out, txn.failure.size());
  for (const RequestOp& op : txn.failure) encode(out, op);
}

TxnRequest decode_txn(Reader& in, std::size_t depth, bool in_order);

DataRequest decode_data(Reader& in) {
  DataRequest data;
  const std::uint64_t count = in.varint();
  if (!in.plausible(count)) in.reject();
  while (in.ok() && data.args.size() < count) data.args.emplace_back(in.bytes());
  if (command_of(data) == nullptr) in.reject();
  return data;
}

RequestOp decode_op(Reader& in, std::size_t depth) {
  const auto kind = static_cast<Kind>(in.u8());
  switch (kind) {
    case Kind::kRange:
      return {decode_range(in)};
    case Kind::kPut: {
      const PutView put = decode_put(in);
      return {PutRequest{std::string(put.key), std::string(put.value), put.lease, put.prev_kv,
                         put.ignore_value, put.ignore_lease}};
    }
    case Kind::kDelete:
      return {decode_delete(in)};
    case Kind::kTxn:
    case Kind::kTxnInOrder:
      if (depth < kTxnDepthMax) return {decode_txn(in, depth + 1, kind == Kind::kTxnInOrder)};
      break;
    case Kind::kData:
      return {decode_data(in)};
    case Kind::kEmpty:
      return {};
    default:
      break;  // not within a transaction
  }
  in.reject();
  return {};
}

std::vector<RequestOp> decode_ops(Reader& in, std::size_t depth, std::size_t most) {
  const std::uint64_t count = in.varint();
  std::vector<RequestOp> ops;
  if (!in.plausible(count) || count > most) {
    in.reject();
    return ops;
  }
  ops.reserve(count);
  while (in.ok() && ops.size() < count) ops.push_back(decode_op(in, depth));
  return ops;
}

TxnRequest decode_txn(Reader& in, std::size_t depth, bool in_order) {
  TxnRequest txn;
  txn.in_order = in_order;
  const std::size_t most = in_order ? kTxnOpsMaxInOrder : kTxnOpsMax;
  const std::uint64_t compares = in.varint();
  if (!in.plausible(compares, 6) || compares > most) {
    in.reject();
    return txn;
  }
  txn.compare.reserve(compares);
  while (in.ok() && txn.compare.size() < compares) txn.compare.push_back(decode_compare(in));
  txn.success = decode_ops(in, depth, most);
  txn.failure = decode_ops(in, depth, most);
  return txn;
}

LeaseGrantRequest decode_grant(Reader& in) {
  LeaseGrantRequest grant;
  grant.id = read_signed(in);
  grant.ttl = read_signed(in);
  if (grant.id == 0 || grant.ttl < kLeaseTtlMin || grant.ttl > kLeaseTtlMax) in.reject();
  return grant;
}

LeaseTime decode_time(Reader& in) {
  const std::uint64_t time = in.varint();
  if (time > static_cast<std::uint64_t>(kLeaseTimeMax)) in.reject();
  return {static_cast<Micros>(time)};
}

WallTime decode_wall_time(Reader& in) {
  const std::uint64_t earliest = in.varint();
  const std::uint64_t latest = in.varint();
  if (std::max(earliest, latest) > static_cast<std::uint64_t>(kWallTimeMax)) in.reject();
  return {static_cast<Micros>(earliest), static_cast<Micros>(latest)};
}

LeaseExpiry decode_expiry(Reader& in) {
  LeaseExpiry expiry;
  expiry.term = {in.varint()};
  expiry.id = read_signed(in);
  expiry.generation = in.varint();
  return expiry;
}

void encode(std::string& out, const AlarmRequest& alarm) {
  put_u8(out, static_cast<std::uint8_t>(alarm.action));
  put_u64(out, alarm.member.value);
  put_u8(out, static_cast<std::uint8_t>(alarm.type));
  put_u8(out, alarm.by_itself);
}
AlarmRequest decode_alarm(Reader& in) {
  AlarmRequest alarm;
  alarm.action = read_enum(in, AlarmRequest::Action::kClear);
  if (alarm.action == AlarmRequest::Action::kList) in.reject();
  alarm.member = {in.u64()};
  alarm.type = read_enum(in, AlarmType::kCorrupt);
  alarm.by_itself = read_flags(in, 1) != 0;
  return alarm;
}

void encode(std::string& out, const MemberChangeRequest& change) {
  put_u8(out, static_cast<std::uint8_t>(change.action));
  put_u64(out, change.member.value);
  put_bytes(out, change.peer);
  put_u8(out,
         static_cast<std::uint8_t>(change.learner | change.witness << 1 | change.confirmed << 2));
}
MemberChangeRequest decode_change(Reader& in) {
  MemberChangeRequest change;
  change.action = read_enum(in, MemberChangeRequest::Action::kPromote);
  change.member = {in.u64()};
  change.peer = in.bytes();
  const std::uint8_t flags = read_flags(in, 7);
  change.learner = (flags & 1) != 0;
  change.witness = (flags & 2) != 0;
  change.confirmed = (flags & 4) != 0;
  if (!change.member || change.peer.size() > kPeerAddressMax) in.reject();
  return change;
}

void encode(std::string& out, const AuthRequest& auth) {
  put_u8(out, static_cast<std::uint8_t>(auth.action));
  put_bytes(out, auth.user);
  put_bytes(out, auth.role);
  put_bytes(out, auth.secret);
  put_u8(out, static_cast<std::uint8_t>(auth.permission.kind));
  put_range(out, auth.permission.range);
}
AuthRequest decode_auth(Reader& in) {
  AuthRequest auth;
  auth.action = read_enum(in, AuthRequest::Action::kRevokePermission);
  auth.user = in.bytes();
  auth.role = in.bytes();
  auth.secret = in.bytes();
  auth.permission.kind = read_enum(in, Permission::Kind::kReadWrite);
  auth.permission.range = read_range(in);
  return auth;
}

// Of the two ways to name it the other is empty.
void encode(std::string& out, const OutcomeRequest& outcome) {
  put_u64(out, outcome.id.actor.node.value);
  put_varint(out, outcome.id.actor.incarnation);
  put_varint(out, outcome.id.sequence.value);
  put_bytes(out, outcome.of_request);
}
Incarnation read_incarnation(Reader& in) {
  const std::uint64_t incarnation = in.varint();
  if (incarnation > UINT32_MAX) in.reject();
  return static_cast<Incarnation>(incarnation);
}
OutcomeRequest decode_outcome(Reader& in) {
  OutcomeRequest outcome;
  outcome.id.actor.node = {in.u64()};
  outcome.id.actor.incarnation = read_incarnation(in);
  outcome.id.sequence = {in.varint()};
  outcome.of_request = in.bytes();
  if (bool(outcome.id) != outcome.of_request.empty()) in.reject();
  return outcome;
}

void encode(std::string& out, const CompactRequest& compact) { put_signed(out, compact.revision); }
void encode(std::string& out, const LeaseGrantRequest& grant) {
  put_signed(out, grant.id);
  put_signed(out, grant.ttl);
}
void encode(std::string& out, const LeaseRevokeRequest& revoke) { put_signed(out, revoke.id); }
void encode(std::string& out, const LeaseKeepAliveRequest& keep) { put_signed(out, keep.id); }
void encode(std::string& out, const KeyspaceRequest& keyspace) { put_change(out, keyspace); }
void encode(std::string& out, const KeyspaceStep& step) { put_step(out, step); }

template <class T>
T decode_number(Reader& in) {
  return T{read_signed(in)};
}

// The stored kind and the decoder of each type of CommandBody. A type without them does not
// compile.
template <class T>
struct Codec {
  Kind kind;
  T (*decode)(Reader&);
};
constexpr std::tuple kCodecs{
    Codec{Kind::kPut, decode_put},
    Codec{Kind::kDelete, decode_delete},
    Codec{Kind::kTxn, +[](Reader& in) { return decode_txn(in, 1, false); }},
    Codec{Kind::kCompact, decode_number<CompactRequest>},
    Codec{Kind::kLeaseGrant, decode_grant},
    Codec{Kind::kLeaseRevoke, decode_number<LeaseRevokeRequest>},
    Codec{Kind::kLeaseKeepAlive, decode_number<LeaseKeepAliveRequest>},
    Codec{Kind::kLeaseTime, decode_time},
    Codec{Kind::kLeaseExpiry, decode_expiry},
    Codec{Kind::kAlarm, decode_alarm},
    Codec{Kind::kMemberChange, decode_change},
    Codec{Kind::kAuth, decode_auth},
    Codec{Kind::kOutcome, decode_outcome},
    Codec{Kind::kKeyspace, read_change},
    Codec{Kind::kKeyspaceStep, read_step},
    Codec{Kind::kWallTime, decode_wall_time},
};
template <class T>
constexpr Codec<T> kCodec = std::get<Codec<T>>(kCodecs);

template <class T, class... Types>
void encode_body(std::string& out, const T& body, std::type_identity<std::variant<Types...>>) {
  constexpr bool kLogged = OneOf<T, Types...>;
  CAPSTAN_ASSERT(kLogged);
  if constexpr (kLogged) {
    if (!std::same_as<T, TxnRequest>) put_kind(out, kCodec<T>.kind);
    encode(out, body);
  }
}

// False if `kind` is unknown.
template <class... Types>
bool decode_body(Reader& in, Kind kind, std::variant<Types...>& body) {
  return ((kind == kCodec<Types>.kind && (body = kCodec<Types>.decode(in), true)) || ...);
}

void put_head(std::string& out, const WriteId& id, ByteView request_id,
              const std::optional<Principal>& who, Epoch knows = {1}) {
  const std::uint8_t format = who ? kFormatWithWho : kCommandFormat;
  const bool epochs = knows > Epoch{1};
  put_u8(out, epochs ? format + kFormatsWithEpoch : format);
  put_u64(out, id.actor.node.value);
  put_varint(out, id.actor.incarnation);
  put_varint(out, id.sequence.value);
  put_bytes(out, request_id);
  if (who) {
    put_bytes(out, who->name);
    put_varint(out, who->since);
  }
  if (epochs) put_varint(out, knows.value);
}

WriteId read_id(Reader& in, std::uint8_t format) {
  WriteId id;
  if (format < kCommandFormat || format > kFormatWithWho + kFormatsWithEpoch) in.reject();
  id.actor.node = {in.u64()};
  id.actor.incarnation = read_incarnation(in);
  id.sequence = {in.varint()};
  return id;
}

Kind read_command_head(Reader& in, Command& command) {
  const std::uint8_t format = in.u8();
  command.id = read_id(in, format);
  command.request_id = in.bytes();
  const bool epochs = format > kFormatsWithEpoch;
  if (format - (epochs ? kFormatsWithEpoch : 0) == kFormatWithWho) {
    Principal& who = command.who.emplace();
    who.name = in.bytes();
    who.since = in.varint();
  }
  if (epochs) command.knows = {in.varint()};
  const std::uint8_t kind = in.u8();
  if (kind == kWithStandardLimits) command.limits = kStandardLimits;
  if (kind == kWithOwnLimits) command.limits = RequestLimits{in.varint(), in.varint(), in.varint()};
  return static_cast<Kind>(command.limits ? in.u8() : kind);
}

void put_limits(std::string& out, const RequestLimits& limits) {
  if (limits == kStandardLimits) return put_u8(out, kWithStandardLimits);
  put_u8(out, kWithOwnLimits);
  put_varint(out, limits.read_bytes);
  put_varint(out, limits.reply_bytes);
  put_varint(out, limits.write_bytes);
}

}  // namespace

PutView view_of(const PutRequest& put) {
  return {put.key, put.value, put.lease, put.prev_kv, put.ignore_value, put.ignore_lease};
}

std::string encode_command(const WriteId& id, ByteView request_id, const RequestBody& body,
                           const std::optional<Principal>& who, Epoch knows,
                           const std::optional<RequestLimits>& limits) {
  std::string out;
  const auto* put = std::get_if<PutRequest>(&body);
  if (put != nullptr) out.reserve(48 + request_id.size() + put->key.size() + put->value.size());
  put_head(out, id, request_id, who, knows);
  if (limits) put_limits(out, *limits);
  constexpr std::type_identity<CommandBody> kCommands;
  std::visit(Overloaded{[&](const PutRequest& r) { encode_body(out, view_of(r), kCommands); },
                        [&](const auto& r) { encode_body(out, r, kCommands); }},
             body);
  return out;
}

std::string encode_command(const LeaseTime& time) {
  std::string out;
  put_head(out, {}, {}, {});
  put_kind(out, Kind::kLeaseTime);
  put_varint(out, static_cast<std::uint64_t>(time.time));
  return out;
}

std::string encode_command(const WallTime& time) {
  std::string out;
  put_head(out, {}, {}, {});
  put_kind(out, Kind::kWallTime);
  put_varint(out, static_cast<std::uint64_t>(time.earliest));
  put_varint(out, static_cast<std::uint64_t>(time.latest));
  return out;
}

std::string encode_command(const LeaseExpiry& expiry) {
  std::string out;
  put_head(out, {}, {}, {});
  put_kind(out, Kind::kLeaseExpiry);
  put_varint(out, expiry.term.value);
  put_signed(out, expiry.id);
  put_varint(out, expiry.generation);
  return out;
}

std::optional<Command> decode_command(ByteView bytes) {
  Reader in(bytes);
  Command command;
  const Kind kind = read_command_head(in, command);
  if (kind == Kind::kTxnInOrder) {
    command.body = decode_txn(in, 1, true);
  } else if (!decode_body(in, kind, command.body)) {
    in.reject();
  }
  if (!in.done()) return std::nullopt;
  return command;
}

bool is_version_1_kind(ByteView bytes) {
  Reader in(bytes);
  Command command;
  const Kind kind = read_command_head(in, command);
  return in.ok() && !command.limits && kind >= Kind::kPut && kind <= Kind::kKeyspaceStep;
}

}  // namespace capstan::cp
