// What members alone had of keyspaces that returned to the log without them, for people:
// capstan keyspace orphans, merge-orphans, drop-orphans.
#pragma once

#include <string>
#include <vector>

#include "cli/cli.h"
#include "core/api/keyspace.h"
#include "core/api/reply.h"

namespace capstan::node {

int list_orphans(Cli& cli, const KeyspaceRule& rule);
int settle_orphans(Cli& cli, const KeyspaceRule& rule, bool merges);
// Of a keyspace that returned: who has yet to say what it alone had; empty: nobody.
std::string owed_text(const KeyspaceRule& rule, const std::vector<PeerStatus>& members);
// And what there is of that; empty: nothing.
OrExit<std::string> orphans_text(Cli& cli, const KeyspaceRule& rule);

std::string member_name(MemberId member, const std::vector<PeerStatus>& members);

}  // namespace capstan::node
