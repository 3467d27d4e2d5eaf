// The table of all gRPC methods, with the paths and message types of each.
#pragma once

#include <cstddef>
#include <string_view>
#include <tuple>
#include <variant>

#include "core/util/check.h"
#include "net/schema/auth.pb.h"
#include "net/schema/election.pb.h"
#include "net/schema/lock.pb.h"
#include "net/schema/rpc.pb.h"
#include "net/service/method.h"
#include "net/service/service_call.h"

namespace capstan::net::rpc {

namespace pb = etcdserverpb;
namespace locks = v3lockpb;
namespace elections = v3electionpb;
using Action = AuthRequest::Action;
using enum GrpcMethod;

template <class RequestMessage = void, class ResponseMessage = void, class Body = void>
struct Rpc {
  GrpcMethod method;
  std::string_view path;
  std::string_view gateway;  // the path after /v3; empty: there is none
  Action action = {};        // only for methods with an AuthResult
};

// Each request becomes a RequestBody. `Body` is the type of its result, or std::monostate if the
// reply has an encoder of its own.
inline constexpr std::tuple kRequests{
    Rpc<pb::PutRequest, pb::PutResponse, PutResult>{kPut, "/etcdserverpb.KV/Put", "/kv/put"},
    Rpc<pb::RangeRequest, pb::RangeResponse, RangeResult>{kRange, "/etcdserverpb.KV/Range",
                                                          "/kv/range"},
    Rpc<pb::RangeRequest, pb::RangeStreamResponse, std::monostate>{
        kRangeStream, "/etcdserverpb.KV/RangeStream", ""},
    Rpc<pb::TxnRequest, pb::TxnResponse, TxnResult>{kTxn, "/etcdserverpb.KV/Txn", "/kv/txn"},
    Rpc<pb::DeleteRangeRequest, pb::DeleteRangeResponse, DeleteRangeResult>{
        kDeleteRange, "/etcdserverpb.KV/DeleteRange", "/kv/deleterange"},
    Rpc<pb::CompactionRequest, pb::CompactionResponse, CompactResult>{
        kCompact, "/etcdserverpb.KV/Compact", "/kv/compaction"},
    Rpc<pb::LeaseGrantRequest, pb::LeaseGrantResponse, LeaseGrantResult>{
        kLeaseGrant, "/etcdserverpb.Lease/LeaseGrant", "/lease/grant"},
    Rpc<pb::LeaseRevokeRequest, pb::LeaseRevokeResponse, LeaseRevokeResult>{
        kLeaseRevoke, "/etcdserverpb.Lease/LeaseRevoke", "/lease/revoke"},
    Rpc<pb::LeaseKeepAliveRequest, pb::LeaseKeepAliveResponse, LeaseKeepAliveResult>{
        kLeaseKeepAlive, "/etcdserverpb.Lease/LeaseKeepAlive", "/lease/keepalive"},
    Rpc<pb::LeaseTimeToLiveRequest, pb::LeaseTimeToLiveResponse, LeaseTimeToLiveResult>{
        kLeaseTimeToLive, "/etcdserverpb.Lease/LeaseTimeToLive", "/lease/timetolive"},
    Rpc<pb::LeaseLeasesRequest, pb::LeaseLeasesResponse, LeasesResult>{
        kLeaseLeases, "/etcdserverpb.Lease/LeaseLeases", "/lease/leases"},
    Rpc<pb::MoveLeaderRequest, pb::MoveLeaderResponse, MoveLeaderResult>{
        kMoveLeader, "/etcdserverpb.Maintenance/MoveLeader", "/maintenance/transfer-leadership"},
    Rpc<pb::AlarmRequest, pb::AlarmResponse, AlarmResult>{kAlarm, "/etcdserverpb.Maintenance/Alarm",
                                                          "/maintenance/alarm"},
    Rpc<pb::DefragmentRequest, pb::DefragmentResponse, DefragmentResult>{
        kDefragment, "/etcdserverpb.Maintenance/Defragment", "/maintenance/defragment"},
    Rpc<pb::HashRequest, pb::HashResponse, HashResult>{kHash, "/etcdserverpb.Maintenance/Hash",
                                                       "/maintenance/hash"},
    Rpc<pb::HashKVRequest, pb::HashKVResponse, HashResult>{
        kHashKv, "/etcdserverpb.Maintenance/HashKV", "/maintenance/hashkv"},
    Rpc<pb::StatusRequest, pb::StatusResponse, BoxedStatus>{
        kStatus, "/etcdserverpb.Maintenance/Status", "/maintenance/status"},
    Rpc<pb::MemberAddRequest, pb::MemberAddResponse, MemberChangeResult>{
        kMemberAdd, "/etcdserverpb.Cluster/MemberAdd", "/cluster/member/add"},
    Rpc<pb::MemberRemoveRequest, pb::MemberRemoveResponse, MemberChangeResult>{
        kMemberRemove, "/etcdserverpb.Cluster/MemberRemove", "/cluster/member/remove"},
    Rpc<pb::MemberUpdateRequest, pb::MemberUpdateResponse, MemberChangeResult>{
        kMemberUpdate, "/etcdserverpb.Cluster/MemberUpdate", "/cluster/member/update"},
    Rpc<pb::MemberPromoteRequest, pb::MemberPromoteResponse, MemberChangeResult>{
        kMemberPromote, "/etcdserverpb.Cluster/MemberPromote", "/cluster/member/promote"},
    Rpc<pb::MemberListRequest, pb::MemberListResponse, MembersResult>{
        kMemberList, "/etcdserverpb.Cluster/MemberList", "/cluster/member/list"},
    Rpc<pb::AuthenticateRequest, pb::AuthenticateResponse, AuthenticateResult>{
        kAuthenticate, "/etcdserverpb.Auth/Authenticate", "/auth/authenticate"},
    Rpc<pb::AuthEnableRequest, pb::AuthEnableResponse, AuthResult>{
        kAuthEnable, "/etcdserverpb.Auth/AuthEnable", "/auth/enable", Action::kEnable},
    Rpc<pb::AuthDisableRequest, pb::AuthDisableResponse, AuthResult>{
        kAuthDisable, "/etcdserverpb.Auth/AuthDisable", "/auth/disable", Action::kDisable},
    Rpc<pb::AuthStatusRequest, pb::AuthStatusResponse, AuthResult>{
        kAuthStatus, "/etcdserverpb.Auth/AuthStatus", "/auth/status", Action::kStatus},
    Rpc<pb::AuthUserAddRequest, pb::AuthUserAddResponse, AuthResult>{
        kUserAdd, "/etcdserverpb.Auth/UserAdd", "/auth/user/add", Action::kAddUser},
    Rpc<pb::AuthUserGetRequest, pb::AuthUserGetResponse, AuthResult>{
        kUserGet, "/etcdserverpb.Auth/UserGet", "/auth/user/get", Action::kUser},
    Rpc<pb::AuthUserListRequest, pb::AuthUserListResponse, AuthResult>{
        kUserList, "/etcdserverpb.Auth/UserList", "/auth/user/list", Action::kUsers},
    Rpc<pb::AuthUserDeleteRequest, pb::AuthUserDeleteResponse, AuthResult>{
        kUserDelete, "/etcdserverpb.Auth/UserDelete", "/auth/user/delete", Action::kDeleteUser},
    Rpc<pb::AuthUserChangePasswordRequest, pb::AuthUserChangePasswordResponse, AuthResult>{
        kUserChangePassword, "/etcdserverpb.Auth/UserChangePassword", "/auth/user/changepw",
        Action::kSetPassword},
    Rpc<pb::AuthUserGrantRoleRequest, pb::AuthUserGrantRoleResponse, AuthResult>{
        kUserGrantRole, "/etcdserverpb.Auth/UserGrantRole", "/auth/user/grant", Action::kGrantRole},
    Rpc<pb::AuthUserRevokeRoleRequest, pb::AuthUserRevokeRoleResponse, AuthResult>{
        kUserRevokeRole, "/etcdserverpb.Auth/UserRevokeRole", "/auth/user/revoke",
        Action::kRevokeRole},
    Rpc<pb::AuthRoleAddRequest, pb::AuthRoleAddResponse, AuthResult>{
        kRoleAdd, "/etcdserverpb.Auth/RoleAdd", "/auth/role/add", Action::kAddRole},
    Rpc<pb::AuthRoleGetRequest, pb::AuthRoleGetResponse, AuthResult>{
        kRoleGet, "/etcdserverpb.Auth/RoleGet", "/auth/role/get", Action::kRole},
    Rpc<pb::AuthRoleListRequest, pb::AuthRoleListResponse, AuthResult>{
        kRoleList, "/etcdserverpb.Auth/RoleList", "/auth/role/list", Action::kRoles},
    Rpc<pb::AuthRoleDeleteRequest, pb::AuthRoleDeleteResponse, AuthResult>{
        kRoleDelete, "/etcdserverpb.Auth/RoleDelete", "/auth/role/delete", Action::kDeleteRole},
    Rpc<pb::AuthRoleGrantPermissionRequest, pb::AuthRoleGrantPermissionResponse, AuthResult>{
        kRoleGrantPermission, "/etcdserverpb.Auth/RoleGrantPermission", "/auth/role/grant",
        Action::kGrantPermission},
    Rpc<pb::AuthRoleRevokePermissionRequest, pb::AuthRoleRevokePermissionResponse, AuthResult>{
        kRoleRevokePermission, "/etcdserverpb.Auth/RoleRevokePermission", "/auth/role/revoke",
        Action::kRevokePermission},
};

// Each call is a ServiceCall. `Body` is its alternative of ServiceRequest.
inline constexpr std::tuple kServiceCalls{
    Rpc<pb::SnapshotRequest, pb::SnapshotResponse, BackupRequest>{
        kSnapshot, "/etcdserverpb.Maintenance/Snapshot", "/maintenance/snapshot"},
    Rpc<pb::DowngradeRequest, pb::DowngradeResponse, DowngradeRequest>{
        kDowngrade, "/etcdserverpb.Maintenance/Downgrade", "/maintenance/downgrade"},
    Rpc<locks::LockRequest, locks::LockResponse, LockRequest>{kLock, "/v3lockpb.Lock/Lock",
                                                              "/lock/lock"},
    Rpc<locks::UnlockRequest, locks::UnlockResponse, UnlockRequest>{
        kUnlock, "/v3lockpb.Lock/Unlock", "/lock/unlock"},
    Rpc<elections::CampaignRequest, elections::CampaignResponse, CampaignRequest>{
        kCampaign, "/v3electionpb.Election/Campaign", "/election/campaign"},
    Rpc<elections::ProclaimRequest, elections::ProclaimResponse, ProclaimRequest>{
        kProclaim, "/v3electionpb.Election/Proclaim", "/election/proclaim"},
    Rpc<elections::ResignRequest, elections::ResignResponse, ResignRequest>{
        kResign, "/v3electionpb.Election/Resign", "/election/resign"},
    Rpc<elections::LeaderRequest, elections::LeaderResponse, LeaderRequest>{
        kLeader, "/v3electionpb.Election/Leader", "/election/leader"},
    Rpc<elections::LeaderRequest, elections::LeaderResponse, ObserveRequest>{
        kObserve, "/v3electionpb.Election/Observe", "/election/observe"},
};

// These methods have codecs of their own.
inline constexpr std::tuple kOthers{
    Rpc<>{kHealthCheck, "/grpc.health.v1.Health/Check", ""},
    Rpc<>{kHealthWatch, "/grpc.health.v1.Health/Watch", ""},
    Rpc<>{kWatch, "/etcdserverpb.Watch/Watch", "/watch"},
};

// Returns visit(row) for the row of `method`, which `Table` must contain.
template <const auto& Table, std::size_t Index = 0>
auto with_row(GrpcMethod method, const auto& visit) {
  constexpr const auto& kRow = std::get<Index>(Table);
  if constexpr (Index + 1 < std::tuple_size_v<std::remove_cvref_t<decltype(Table)>>) {
    if (kRow.method != method) return with_row<Table, Index + 1>(method, visit);
  }
  CAPSTAN_ASSERT(kRow.method == method);
  return visit(kRow);
}

}  // namespace capstan::net::rpc
