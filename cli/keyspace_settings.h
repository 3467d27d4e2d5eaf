// The settings of a keyspace on the command line, and the keyspaces of Redis's databases.
//
// Database N from 1 on is the prefix `__capstan_db/N/`, and database 0 is the default keyspace.
// A database exists without a keyspace, so a command that changes it first gives it one.
//
// Invariant: a change of one database changes no other.
#pragma once

#include <cstdint>
#include <string>

#include "cli/cli.h"
#include "core/api/keyspace.h"

namespace capstan::node {

// --conditions, --quota and --eviction. Only the command line gives them, because `serve` reads the
// same environment.
OrExit<KeyspaceOptions> wanted_options(Cli& cli);
// "conditions: local, quota: 1024 bytes", or "" if none is set.
std::string options_text(const KeyspaceOptions& options);

bool selects_database(const Cli& cli);
// The prefix of --database.
OrExit<std::string> database_keyspace(Cli& cli);
// The rule that applies to the keys with this prefix.
OrExit<KeyspaceRule> enclosing_rule(Cli& cli, const std::string& prefix);
// Parts a database from the others, if they share a keyspace. All keep their mode and settings,
// apart from a quota, which stays with the enclosing keyspace. It does nothing if the cluster
// will refuse `change`.
OrExit<void> separate_database(Cli& cli, const std::string& prefix, const KeyspaceOptions& change);

}  // namespace capstan::node
