// Receives the writes of a removed or replaced member from a client (ap/engine/import_source.h),
// and merges them as a sync. That member's conflict log comes first. The other members then pull
// both from this replica.
//
// A refused request changes nothing, so a client may repeat one that found the replica busy.
//
// Invariants: an import becomes visible as a whole. It adds only writes of retired actors, and only
// to a replica that holds every write that it omits.
#pragma once

#include <optional>
#include <string>

#include "ap/engine/import_chunks.h"
#include "ap/replica/replica.h"
#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan::ap {

class Importer {
 public:
  explicit Importer(Replica& replica) : replica_(replica) {}

  // This can merge a slice, so it must run as a job.
  Reply receive(const ImportRequest& request);

 private:
  std::optional<Refusal> take_slice(std::string chunk, const ImportRequest& request);
  std::optional<Refusal> take_conflicts(const std::string& chunk);
  std::optional<Refusal> check(const SyncSlice& slice, const ImportRequest& request) const;

  Replica& replica_;
  ImportChunks chunks_;
};

}  // namespace capstan::ap
