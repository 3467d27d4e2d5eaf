// A data command reports a refusal as a Redis error inside a successful reply. This gives it a
// typed reason.
#pragma once

#include <optional>
#include <string_view>
#include <variant>

#include "core/api/reply.h"

namespace capstan::ap {

// Returns the first refusal that the command would not get in CP mode.
inline std::optional<Refusal> mode_refusal(const TxnResult& txn) {
  constexpr std::string_view kPermanent = "ERR refused", kTemporary = "TRYAGAIN refused";
  for (const ResponseOp& op : txn.responses) {
    if (const auto* nested = std::get_if<TxnResult>(&op.result)) {
      if (std::optional<Refusal> why = mode_refusal(*nested)) return why;
    }
    const auto* data = std::get_if<DataResult>(&op.result);
    const auto* error = data != nullptr ? std::get_if<DataError>(&data->value) : nullptr;
    if (error == nullptr) continue;
    const bool temporary = error->text.starts_with(kTemporary);
    if (temporary || (error->text.starts_with(kPermanent) && error->text.contains("AP mode"))) {
      return Refusal{temporary ? Reason::kOverloaded : Reason::kNotInAp,
                     error->text.substr(error->text.find(' ') + 1) +
                         ". No command of the transaction was applied."};
    }
  }
  return std::nullopt;
}

}  // namespace capstan::ap
