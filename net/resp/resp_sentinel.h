// The discovery commands of Redis Sentinel, and ROLE.
//
// Every node acts as a Sentinel for one service. The service has no replicas, because every ready
// node accepts writes.
//
// Source  redis.io, "Sentinel client spec"
#pragma once

#include "net/resp/resp_commands.h"
#include "net/service/topology.h"

namespace capstan::net {

// SENTINEL. Returns whether the reply names the primary. `seed` must differ between calls.
bool write_sentinel(RespWriter& out, const RespArgs& args, const Topology& topology,
                    std::uint64_t seed);
// A node that accepts no writes appears as a replica without a master.
void write_role(RespWriter& out, bool accepts_writes);

}  // namespace capstan::net
