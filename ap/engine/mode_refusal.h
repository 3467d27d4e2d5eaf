// A data command reports a refusal as a Redis error inside a successful reply. This turns it into
// the refusal of the whole request.
#pragma once

#include <optional>
#include <variant>

#include "core/api/reply.h"

namespace capstan::ap {

// Returns the first refusal that the command would not get in CP mode.
inline std::optional<Refusal> mode_refusal(const TxnResult& txn) {
  for (const ResponseOp& op : txn.responses) {
    if (const auto* nested = std::get_if<TxnResult>(&op.result)) {
      if (std::optional<Refusal> why = mode_refusal(*nested)) return why;
    }
    const auto* data = std::get_if<DataResult>(&op.result);
    const auto* error = data != nullptr ? std::get_if<DataError>(&data->value) : nullptr;
    if (error != nullptr && data->mode_refusal != Reason::kNone) {
      return Refusal{data->mode_refusal, error->text.substr(error->text.find(' ') + 1) +
                                             ". No command of the transaction was applied."};
    }
  }
  return std::nullopt;
}

}  // namespace capstan::ap
