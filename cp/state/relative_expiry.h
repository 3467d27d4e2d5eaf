// Translates absolute deadlines for cluster version 1, whose commands know only TTLs.
#pragma once

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/time.h"

namespace capstan::cp {

// Replaces PXAT, PEXPIREAT and PEXPIRETIME by PX, PEXPIRE and PTTL as of `wall`. `answer` still
// receives the results of the original commands.
void use_relative_expiry(TxnRequest& txn, Micros wall, Answer& answer);

}  // namespace capstan::cp
