// The certificates of a keyspace's changes of mode (SwitchProof), for people and as JSON.
#pragma once

#include <string>

#include "cli/cli.h"

namespace capstan::node {

// Prints the one with which `only` began, or with 0 all that the log keeps, the oldest first. Asks
// every member how it has answered writes since the last. Returns the exit code.
int print_certificates(Cli& cli, const std::string& prefix, Epoch only = {});

}  // namespace capstan::node
