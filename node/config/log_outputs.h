// The targets of the server log (--log-outputs).
#pragma once

#include "node/config/options.h"

namespace capstan::node {

// Sends the server log to the listed targets: "stderr" (also "default" and "systemd/journal"),
// "stdout", or a file to append to. Every call reopens the files, so that they can be rotated.
// After an error the previous targets stay in use.
Checked<void> open_log_outputs(const Parsed& parsed);

}  // namespace capstan::node
