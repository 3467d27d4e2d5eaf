// Translates absolute deadlines for cluster version 1, whose commands know only TTLs.
#pragma once

#include "core/reply.h"
#include "core/request.h"
#include "core/time.h"

namespace capstan::cp {

// Replaces PXAT, PEXPIREAT and PEXPIRETIME by PX, PEXPIRE and PTTL as of `wall`. `answer` still
// receives the results of the original commands.
void use_relative_expiry(TxnRequest& txn, Micros wall, Answer& answer);

}  // namespace capstan::cp
