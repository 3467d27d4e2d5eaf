// What is wrong with a request whatever the data say, once for both modes and every door: sizes,
// empty keys, fields that contradict each other, too many or too deep operations, the same key
// written twice. node/machine/machine.h asks before an engine sees the request.
//
// Source  etcd 3.4, api/v3rpc/key.go; its texts are the door's business (net/grpc/grpc_text.h)
#pragma once

#include <cstddef>
#include <optional>
#include <string>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/cluster_version.h"
#include "core/util/limits.h"

namespace capstan {

// How large a request is for InputLimits: the bytes of its keys and values.
std::size_t request_bytes(const RequestBody& body);

//   errors  kTooLarge, kKeyMissing, kKeyNotFound (an operation that is none), kValueProvided,
//           kLeaseProvided, kLeaseTtlTooLarge, kTooManyOps, kDuplicateKey
std::optional<Refusal> check_request(const RequestBody& body, const InputLimits& limits = {},
                                     ClusterVersion active = ClusterVersion::k1);
// Also applies check_cluster_version(). A size limit above the default applies only to CP keys, and
// CP keys get raised limits only from cluster version 2.
std::optional<Refusal> check_request(const RequestBody& body, InputLimits configured, Mode mode,
                                     ClusterVersion active);

// The parts of check_request() for one key and for one data command.
std::optional<Refusal> check_key(ByteView key);
std::optional<Refusal> check_command(const DataRequest& command);
// For the transaction of one command of a script. It is never sent, so from cluster version 4 the
// size limit applies to each argument and not to their sum.
std::optional<Refusal> check_script_command(const RequestBody& command,
                                            const RequestLimits& limits);

// Refuses a request that older members cannot apply, until its cluster version is active.
std::optional<Refusal> check_cluster_version(const RequestBody& body, ClusterVersion active);

}  // namespace capstan
