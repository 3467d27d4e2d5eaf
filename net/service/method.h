// The gRPC methods that the server knows.
#pragma once

#include <cstddef>
#include <cstdint>

namespace capstan::net {

enum class GrpcMethod : std::uint8_t {
  kUnknown,
  kRange,
  kRangeStream,  // a stream; net/grpc/grpc_range.h
  kPut,
  kDeleteRange,
  kTxn,
  kCompact,
  kHash,
  kHashKv,
  kLeaseGrant,
  kLeaseRevoke,
  kLeaseTimeToLive,
  kLeaseLeases,
  kMoveLeader,
  kDefragment,
  kAlarm,
  kStatus,
  kMemberList,
  kMemberAdd,
  kMemberRemove,
  kMemberUpdate,
  kMemberPromote,
  kAuthenticate,
  kAuthEnable,
  kAuthDisable,
  kAuthStatus,
  kUserAdd,
  kUserGet,
  kUserList,
  kUserDelete,
  kUserChangePassword,
  kUserGrantRole,
  kUserRevokeRole,
  kRoleAdd,
  kRoleGet,
  kRoleList,
  kRoleDelete,
  kRoleGrantPermission,
  kRoleRevokePermission,
  kHealthCheck,     // gRPC health checking; answered by the listener
  kHealthWatch,     // a stream; net/grpc/grpc_health.h
  kWatch,           // a stream; net/grpc/grpc_watch.h
  kSnapshot,        // a stream; net/grpc/grpc_service.h
  kDowngrade,       // net/grpc/grpc_service.h
  kLeaseKeepAlive,  // a stream; net/grpc/grpc_keep_alive.h
  // The lock and election services; net/grpc/grpc_service.h
  kLock,
  kUnlock,
  kCampaign,
  kProclaim,
  kResign,
  kLeader,
  kObserve,  // a stream
};

inline constexpr std::size_t kGrpcMethods = static_cast<std::size_t>(GrpcMethod::kObserve) + 1;

}  // namespace capstan::net
