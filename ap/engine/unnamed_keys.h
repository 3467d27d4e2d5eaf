// What a request reads or writes beside the keys that it names (engine/request_keys.h).
#pragma once

#include <algorithm>
#include <variant>

#include "core/api/request.h"
#include "core/util/overloaded.h"
#include "datatypes/script_call.h"

namespace capstan::ap {

inline bool puts_with_lease(const TxnRequest& txn) {
  return std::ranges::any_of(txn.success, [](const RequestOp& op) {
    const auto* put = std::get_if<PutRequest>(&op.op);
    const auto* nested = std::get_if<TxnRequest>(&op.op);
    return (put != nullptr && put->lease != 0) || (nested != nullptr && puts_with_lease(*nested));
  });
}

inline bool uses_lease(const RequestBody& body) {
  const Overloaded uses{[](const PutRequest& put) { return put.lease != 0; },
                        [](const TxnRequest& txn) { return puts_with_lease(txn); },
                        []<class T>(const T&) {
                          return OneOf<T, LeaseGrantRequest, LeaseKeepAliveRequest,
                                       LeaseTimeToLiveRequest, LeasesRequest>;
                        }};
  return std::visit(uses, body);
}

// The keys of a lease, or those that a script computes.
inline bool uses_unnamed_keys(const RequestBody& body) {
  const auto* query = std::get_if<LeaseTimeToLiveRequest>(&body);
  const auto* txn = std::get_if<TxnRequest>(&body);
  return std::holds_alternative<LeaseRevokeRequest>(body) || (query != nullptr && query->keys) ||
         (txn != nullptr && has_script(*txn));
}

}  // namespace capstan::ap
