// What a script may conclude from the exit code (capstan help exit).
#pragma once

#include "core/api/reply.h"

namespace capstan::node {

enum ExitCode : int {
  kExitDone = 0,
  kExitNo = 1,           // ran, and the answer is no
  kExitUsage = 2,        // the call or the configuration is wrong
  kExitNotFound = 3,     // no such key
  kExitRefused = 4,      // certainly not applied
  kExitUnknown = 5,      // may or may not be applied
  kExitCondition = 6,    // txn: a condition does not hold, so nothing was done
  kExitUnreachable = 7,  // nobody answered at the address
  kExitNotAllowed = 8,
  kExitUnaccounted = 9,  // heal-report: an acknowledged write is gone without a trace
  kExitDisk = 74,        // a write or sync failed; nobody knows what the disk holds
  kExitKilled = 75,      // by capstan lab kill
  kExitInterrupted = 130,
};

inline bool succeeded(Outcome outcome) {
  return outcome == Outcome::kOk || outcome == Outcome::kOkLocal;
}
ExitCode exit_code(Outcome outcome, Reason reason);

}  // namespace capstan::node
