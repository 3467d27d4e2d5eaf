// Keyspaces as bytes: commands about them, and what the table keeps (see keyspace_parts.cc).
#pragma once

#include "core/api/keyspace.h"
#include "core/api/request.h"
#include "core/util/fields.h"

namespace capstan::cp {

// These field lists are instantiated for FieldWriter with a const value, and for FieldReader.
void orphan_fields(auto io, Like<Orphan> auto& orphan);

// A rule as the table keeps it; `whole`: as needs_whole() asks of any of them.
bool needs_whole(const KeyspaceRule& rule);
void rule_fields(auto io, Like<KeyspaceRule> auto& rule, bool whole);
void level_fields(auto io, Like<Consistency> auto& levels);
void option_fields(auto io, Like<KeyspaceOptions> auto& options);

// Without the byte that says which command it is.
void change_fields(auto io, Like<KeyspaceRequest> auto& keyspace);
void step_fields(auto io, Like<KeyspaceStep> auto& step);

}  // namespace capstan::cp
