// May they? of a command at its place in the log, and of a read where it is served (engine/access.h).
#pragma once

#include <optional>

#include "cp/state/command.h"
#include "cp/state/mvcc.h"
#include "engine/access.h"

namespace capstan::cp {

// The first WallTime command marks the position in the log at which cluster version 2 begins.
inline ClusterVersion log_access_rules(const Mvcc& mvcc) {
  return mvcc.clock().absolute() ? ClusterVersion::k2 : ClusterVersion::k1;
}

std::optional<Refusal> access_refusal(const Auth& auth, const Mvcc& mvcc, const Command& command);
std::optional<Refusal> access_refusal(const Auth& auth, const Mvcc& mvcc,
                                      const std::optional<Principal>& who, const RequestBody& body);

}  // namespace capstan::cp
