// Selects the commands that may run in a batch (core/api/command_batch.h).
//
// Invariant: an accepted command would pass route(), check_request() and AccessCheck as a request,
// and would get the same rule.
#pragma once

#include <cstddef>
#include <optional>
#include <utility>

#include "core/api/command_batch.h"
#include "core/util/limits.h"
#include "engine/catalog.h"

namespace capstan {

// Whether some forms of the command can run in a batch: it only reads, or its cost can be
// bounded (datatypes/command_cost.h).
bool is_batchable(const DataCommand& command);
// Whether a form with so many arguments names exactly one key, and has few others.
bool has_batch_form(int last_key, std::size_t arguments);

class CommandCheck {
 public:
  // The buffers that batches reuse grow with the largest command.
  static constexpr std::size_t kCommandBytesMax = std::size_t{16} << 10;

  // `rule` belongs to `catalog`, which outlives the check.
  CommandCheck(const Catalog& catalog, const KeyspaceRule& rule, std::optional<Principal> caller,
               InputLimits limits, ClusterVersion version)
      : catalog_(catalog),
        rule_(rule),
        caller_(std::move(caller)),
        limits_(limits),
        version_(version) {}

  // Returns the size of the command if it may run. Copies a data command into `data`, whose memory
  // it reuses.
  std::optional<std::size_t> accept(const BorrowedCommand& command, DataRequest& data) const;

 private:
  bool is_permitted(const BorrowedCommand& command, const DataRequest& data) const;

  const Catalog& catalog_;
  const KeyspaceRule& rule_;
  std::optional<Principal> caller_;
  InputLimits limits_;
  ClusterVersion version_;
};

}  // namespace capstan
