// What people are told of writes: which were lost, what became of all, why a key is as it is.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "ap/engine/episodes.h"
#include "ap/engine/names.h"
#include "ap/replica/replica.h"
#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/storage/table.h"

namespace capstan::ap {

Conflict conflict_of(std::uint64_t number, Loss loss);

Reply conflicts(const Books& books, const Names& names, const ConflictsRequest& request,
                const RequestLimits& limits);
// With `may_stream`, a long ledger is returned as Reply::range (ap/engine/ledger_stream.h).
Reply books(Replica& replica, const Table& table, const Names& names, bool may_stream,
            const std::shared_ptr<std::size_t>& held_bytes, const RequestLimits& limits);
EpisodesResult episodes(const std::vector<Episode>& all, const Names& names);
// Reads the conflict log once.
ExplainResult explain(const Replica& replica, const Table& table, const Names& names,
                      const std::string& key);

}  // namespace capstan::ap
