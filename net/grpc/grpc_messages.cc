#include "net/grpc/grpc_messages.h"

#include "net/schema/health.pb.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include "core/util/limits.h"
#include "core/util/url.h"
#include "net/grpc/grpc_methods.h"
#include "net/grpc/grpc_protobuf.h"
#include "net/service/json_text.h"

namespace capstan::net {

namespace {

namespace pb = etcdserverpb;

// ---- Requests -----------------------------------------------------------------------------------

// Enums are open in proto3: a number past the last name is not refused by protobuf.
template <class To>
To bounded_enum(int value, To last, bool& ok) {
  if (value < 0 || value > static_cast<int>(last)) {
    ok = false;
    return To{};
  }
  return static_cast<To>(value);
}

Result<RangeRequest> to_request(pb::RangeRequest& m) {
  bool ok = true;
  RangeRequest r;
  r.range = {std::move(*m.mutable_key()), std::move(*m.mutable_range_end())};
  r.limit = m.limit();
  r.revision = m.revision();
  r.sort_order = bounded_enum(static_cast<int>(m.sort_order()), SortOrder::kDescend, ok);
  r.sort_target = bounded_enum(static_cast<int>(m.sort_target()), SortTarget::kValue, ok);
  r.serializable = m.serializable();
  r.keys_only = m.keys_only();
  r.count_only = m.count_only();
  r.min_mod_revision = m.min_mod_revision();
  r.max_mod_revision = m.max_mod_revision();
  r.min_create_revision = m.min_create_revision();
  r.max_create_revision = m.max_create_revision();
  if (!ok) return fail(ErrorCode::kInvalid, "unknown sort order or sort target");
  return r;
}

PutRequest to_request(pb::PutRequest& m) {
  return {.key = std::move(*m.mutable_key()),
          .value = std::move(*m.mutable_value()),
          .lease = m.lease(),
          .prev_kv = m.prev_kv(),
          .ignore_value = m.ignore_value(),
          .ignore_lease = m.ignore_lease()};
}

DeleteRangeRequest to_request(pb::DeleteRangeRequest& m) {
  return {.range = {std::move(*m.mutable_key()), std::move(*m.mutable_range_end())},
          .prev_kv = m.prev_kv()};
}

Result<Compare> to_compare(pb::Compare& m) {
  bool ok = true;
  Compare c;
  c.result = bounded_enum(static_cast<int>(m.result()), CompareResult::kNotEqual, ok);
  c.target = bounded_enum(static_cast<int>(m.target()), CompareTarget::kLease, ok);
  c.range = {std::move(*m.mutable_key()), std::move(*m.mutable_range_end())};
  // Only the member that belongs to the target counts; another one, or none, is 0 or empty.
  switch (c.target) {
    case CompareTarget::kVersion:
      c.number = m.version();
      break;
    case CompareTarget::kCreate:
      c.number = m.create_revision();
      break;
    case CompareTarget::kMod:
      c.number = m.mod_revision();
      break;
    case CompareTarget::kLastChange:
      break;
    case CompareTarget::kLease:
      c.number = m.lease();
      break;
    case CompareTarget::kValue:
      if (m.target_union_case() == pb::Compare::kValue) c.value = std::move(*m.mutable_value());
      break;
  }
  if (!ok) return fail(ErrorCode::kInvalid, "unknown compare result or target");
  return c;
}

Result<TxnRequest> to_request(pb::TxnRequest& m, std::size_t depth = 1);

Result<RequestOp> to_op(pb::RequestOp& m, std::size_t depth) {
  RequestOp op;
  switch (m.request_case()) {
    case pb::RequestOp::kRequestRange: {
      auto range = to_request(*m.mutable_request_range());
      if (!range) return std::unexpected(range.error());
      op.op = std::move(*range);
      break;
    }
    case pb::RequestOp::kRequestPut:
      op.op = to_request(*m.mutable_request_put());
      break;
    case pb::RequestOp::kRequestDeleteRange:
      op.op = to_request(*m.mutable_request_delete_range());
      break;
    case pb::RequestOp::kRequestTxn: {
      auto txn = to_request(*m.mutable_request_txn(), depth + 1);
      if (!txn) return std::unexpected(txn.error());
      op.op = std::move(*txn);
      break;
    }
    case pb::RequestOp::REQUEST_NOT_SET:
      break;  // the engine refuses it with etcd's "key not found"
  }
  return op;
}

Result<TxnRequest> to_request(pb::TxnRequest& m, std::size_t depth) {
  if (depth > kTxnDepthMax) {
    return fail(ErrorCode::kInvalid,
                "transactions are nested deeper than " + std::to_string(kTxnDepthMax) + " levels");
  }
  TxnRequest txn;
  txn.compare.reserve(static_cast<std::size_t>(m.compare_size()));
  for (pb::Compare& each : *m.mutable_compare()) {
    auto compare = to_compare(each);
    if (!compare) return std::unexpected(compare.error());
    txn.compare.push_back(std::move(*compare));
  }
  for (auto [from, to] : {std::pair{m.mutable_success(), &txn.success},
                          std::pair{m.mutable_failure(), &txn.failure}}) {
    to->reserve(static_cast<std::size_t>(from->size()));
    for (pb::RequestOp& each : *from) {
      auto op = to_op(each, depth);
      if (!op) return std::unexpected(op.error());
      to->push_back(std::move(*op));
    }
  }
  return txn;
}

WatchRequest to_watch(pb::WatchCreateRequest& m) {
  WatchRequest r;
  r.range = {std::move(*m.mutable_key()), std::move(*m.mutable_range_end())};
  r.id = m.watch_id();
  r.start_revision = m.start_revision();
  r.prev_kv = m.prev_kv();
  r.progress_notify = m.progress_notify();
  r.fragment = m.fragment();
  for (const int filter : m.filters()) {
    r.no_put |= filter == pb::WatchCreateRequest::NOPUT;
    r.no_delete |= filter == pb::WatchCreateRequest::NODELETE;
  }
  return r;
}

// An invalid list becomes empty, which the request check refuses.
template <class Urls>
std::string peer_of(const Urls& urls) {
  std::vector<Url> parsed;
  for (const std::string& text : urls) {
    std::optional<Url> url = url_of(text);
    if (!url || text.contains(',')) return {};
    parsed.push_back(*std::move(url));
  }
  return parsed.empty() ? std::string() : to_text(PeerUrls(std::move(parsed)));
}

CompactRequest to_request(pb::CompactionRequest& m) { return {m.revision(), m.physical()}; }
HashRequest to_request(pb::HashRequest&) { return {}; }
HashRequest to_request(pb::HashKVRequest& m) { return {m.revision()}; }
LeaseGrantRequest to_request(pb::LeaseGrantRequest& m) { return {m.ttl(), m.id()}; }
LeaseRevokeRequest to_request(pb::LeaseRevokeRequest& m) { return {m.id()}; }
LeaseKeepAliveRequest to_request(pb::LeaseKeepAliveRequest& m) { return {m.id()}; }
LeaseTimeToLiveRequest to_request(pb::LeaseTimeToLiveRequest& m) { return {m.id(), m.keys()}; }
LeasesRequest to_request(pb::LeaseLeasesRequest&) { return {}; }
MoveLeaderRequest to_request(pb::MoveLeaderRequest& m) { return {{m.targetid()}}; }
DefragmentRequest to_request(pb::DefragmentRequest&) { return {}; }
StatusRequest to_request(pb::StatusRequest&) { return {}; }
MembersRequest to_request(pb::MemberListRequest&) { return {}; }
AuthenticateRequest to_request(pb::AuthenticateRequest& m) { return {m.name(), m.password()}; }

MemberChangeRequest to_request(pb::MemberAddRequest& m) {
  return {MemberChangeRequest::Action::kAdd, {}, peer_of(m.peerurls()), m.islearner()};
}
MemberChangeRequest to_request(pb::MemberRemoveRequest& m) {
  return {MemberChangeRequest::Action::kRemove, {m.id()}};
}
MemberChangeRequest to_request(pb::MemberUpdateRequest& m) {
  return {MemberChangeRequest::Action::kUpdate, {m.id()}, peer_of(m.peerurls())};
}
MemberChangeRequest to_request(pb::MemberPromoteRequest& m) {
  return {MemberChangeRequest::Action::kPromote, {m.id()}};
}

Result<AlarmRequest> to_request(pb::AlarmRequest& m) {
  bool ok = true;
  AlarmRequest r;
  r.action = bounded_enum(static_cast<int>(m.action()), AlarmRequest::Action::kClear, ok);
  r.member = {m.memberid()};
  r.type = bounded_enum(static_cast<int>(m.alarm()), AlarmType::kCorrupt, ok);
  if (!ok) return fail(ErrorCode::kInvalid, "unknown alarm action or type");
  return r;
}

Result<Permission> to_permission(pb::Permission& m) {
  bool ok = true;
  Permission p;
  p.kind = bounded_enum(static_cast<int>(m.permtype()), Permission::Kind::kReadWrite, ok);
  p.range = {std::move(*m.mutable_key()), std::move(*m.mutable_range_end())};
  if (!ok) return fail(ErrorCode::kInvalid, "unknown permission type");
  return p;
}

// What of it a message does not speak of stays empty.
Result<AuthRequest> to_auth_request(AuthRequest::Action action, auto& m) {
  AuthRequest r;
  r.action = action;
  const bool of_role =
      action == AuthRequest::Action::kAddRole || action == AuthRequest::Action::kGrantPermission;
  if constexpr (requires { m.name(); }) (of_role ? r.role : r.user) = m.name();
  if constexpr (requires { m.user(); }) r.user = m.user();
  if constexpr (requires { m.role(); }) r.role = m.role();
  if constexpr (requires { m.password(); }) r.secret = m.password();
  if constexpr (requires { m.hashedpassword(); }) {
    r.hashed = !m.hashedpassword().empty();
    if (r.hashed) {
      if (!r.secret.empty()) {
        return fail(ErrorCode::kInvalid, "password and hashedPassword cannot be combined");
      }
      r.secret = base64_decoded(m.hashedpassword()).value_or("");
      if (r.secret.empty()) return fail(ErrorCode::kInvalid, "hashedPassword is not valid base64");
    }
  }
  if constexpr (requires { m.options(); }) {
    if (m.options().no_password()) {
      if (r.hashed) {
        return fail(ErrorCode::kInvalid, "no_password and hashedPassword cannot be combined");
      }
      r.secret.clear();
    }
  }
  if constexpr (requires { m.perm(); }) {
    Result<Permission> permission = to_permission(*m.mutable_perm());
    if (!permission) return std::unexpected(permission.error());
    r.permission = std::move(*permission);
  }
  if constexpr (requires { m.range_end(); }) {
    r.permission.range = {std::move(*m.mutable_key()), std::move(*m.mutable_range_end())};
  }
  return r;
}

template <class M, class Response, class Body>
Result<RequestBody> decode_body(const rpc::Rpc<M, Response, Body>& row, ByteView bytes,
                                Syntax syntax) {
  if constexpr (std::is_same_v<M, pb::RangeRequest> || std::is_same_v<M, pb::PutRequest>) {
    if (syntax == Syntax::kProtobuf && bytes.size() <= kReusedBytesMax) {
      M& reused = reused_message<M>();  // parsing clears it
      if (Status status = parse_message(reused, bytes); !status) {
        return std::unexpected(status.error());
      }
      return to_request(reused);
    }
  }
  Scratch<M> message;
  if (Status status = parse_message(*message, bytes, syntax); !status)
    return std::unexpected(status.error());
  if constexpr (std::is_same_v<Body, AuthResult>) {
    return to_auth_request(row.action, *message);
  } else {
    return to_request(*message);
  }
}

constexpr auto kMethods = std::apply(
    [](const auto&... row) { return std::array{rpc::Rpc<>{row.method, row.path, row.gateway}...}; },
    std::tuple_cat(rpc::kRequests, rpc::kServiceCalls, rpc::kOthers));
static_assert(kMethods.size() == kGrpcMethods - 1, "each method but kUnknown needs a row");

}  // namespace

std::string too_large_text(std::size_t bytes, std::size_t limit) {
  return "grpc: received message larger than max (" + std::to_string(bytes) + " vs. " +
         std::to_string(limit) + ")";
}

GrpcMethod grpc_method_of(std::string_view path) {
  for (const auto& each : kMethods) {
    if (each.path == path) return each.method;
  }
  return GrpcMethod::kUnknown;
}

std::string_view grpc_path_of(GrpcMethod method) {
  for (const auto& each : kMethods) {
    if (each.method == method) return each.path;
  }
  return "";
}

GrpcMethod gateway_method_of(std::string_view path) {
  for (const auto& each : kMethods) {
    if (!each.gateway.empty() && each.gateway == path.substr(3)) return each.method;
  }
  return GrpcMethod::kUnknown;
}

Result<RequestBody> decode_etcd_request(GrpcMethod method, ByteView bytes, Syntax syntax) {
  return rpc::with_row<rpc::kRequests>(
      method, [&](const auto& row) { return decode_body(row, bytes, syntax); });
}

Result<bool> asks_health_of_all(ByteView protobuf) {
  grpc::health::v1::HealthCheckRequest message;
  if (Status status = parse_message(message, protobuf); !status)
    return std::unexpected(status.error());
  return message.service().empty();
}

Result<WatchAsked> decode_watch_asked(ByteView bytes, Syntax syntax) {
  Scratch<pb::WatchRequest> message;
  if (Status status = parse_message(*message, bytes, syntax); !status)
    return std::unexpected(status.error());
  switch (message->request_union_case()) {
    case pb::WatchRequest::kCreateRequest:
      return to_watch(*message->mutable_create_request());
    case pb::WatchRequest::kCancelRequest:
      return CancelWatch{message->cancel_request().watch_id()};
    case pb::WatchRequest::kProgressRequest:
      return AskProgress{};
    case pb::WatchRequest::REQUEST_UNION_NOT_SET:
      break;
  }
  return WatchAsked{};
}

}  // namespace capstan::net
