// Keyspaces as bytes: commands about them, and what the table keeps (docs/formats-cp.md).
#pragma once

#include <string>
#include <vector>

#include "core/api/keyspace.h"
#include "core/api/request.h"
#include "core/util/coding.h"

namespace capstan::cp {

void put_members(std::string& out, const std::vector<MemberId>& members);
std::vector<MemberId> read_members(Reader& in);
void put_orphan(std::string& out, const Orphan& orphan);
Orphan read_orphan(Reader& in);

// A rule as the table keeps it; `whole`: as needs_whole() asks of any of them.
bool needs_whole(const KeyspaceRule& rule);
void put_rule(std::string& out, const KeyspaceRule& rule, bool whole);
KeyspaceRule read_rule(Reader& in, bool whole);

// Without the byte that says which command it is.
void put_change(std::string& out, const KeyspaceRequest& keyspace);
KeyspaceRequest read_change(Reader& in);
void put_step(std::string& out, const KeyspaceStep& step);
KeyspaceStep read_step(Reader& in);

}  // namespace capstan::cp
