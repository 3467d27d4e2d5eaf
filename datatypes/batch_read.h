// A data command that only reads, and runs in a batch (core/api/command_batch.h).
//
// Such a read cannot be suspended. It is abandoned if it would take long, and the protocol then
// submits it as a request. Its array of strings goes straight into the protocol's reply.
//
// Invariant: the batch gets a result only if the command has run to its end.
#pragma once

#include <cstddef>
#include <optional>

#include "core/api/command_batch.h"
#include "core/util/limits.h"
#include "datatypes/data_command.h"

namespace capstan {

class BatchRead {
 public:
  // `rows` is the space of the elements. nullopt: a scan could take long, even of a few elements.
  BatchRead(EngineStore& store, std::optional<Space> rows, CommandBatch& results)
      : store_(store), rows_(rows), results_(results) {}

  // Returns false if the read was abandoned. A short command (engine/request_cost.h) may use all of
  // `limits`.
  bool run(const DataRequest& request, RequestLimits limits, bool is_short) const;

  // Precedes a scan of the elements, or of `index`. Exceeds the budget of `metered` if the scan
  // would first have to sort many rows.
  void before_scan(const DataStore& metered, std::optional<Space> index) const;
  CommandBatch& results() const { return results_; }

 private:
  EngineStore& store_;
  std::optional<Space> rows_;
  CommandBatch& results_;
};

}  // namespace capstan
