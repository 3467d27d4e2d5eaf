// The request traits (core/api/traits.h) that depend on the fields of a request.
#pragma once

#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan {

// True if the request can change state. A transaction counts if either branch can.
bool is_write(const RequestBody& body);
// Whether it follows the rules of Redis: its values may be larger, and a full store judges it by
// its effect.
bool is_redis_request(const RequestBody& body);
// For a request with Request::is_over_quota that adds data.
Refusal keyspace_quota_refusal();
// True if the request only adds or overwrites data, whatever is stored. Its reply can still contain
// a count or a sum.
bool is_blind_write(const RequestBody& body);

inline bool is_lease_request(const RequestBody& body) {
  return traits_of(body).metric == traits::kLease ||
         std::holds_alternative<LeaseTimeToLiveRequest>(body) ||
         std::holds_alternative<LeasesRequest>(body);
}

// The keys of a request with the scope kKeys, other than a transaction.
template <class T>
decltype(auto) keys_of_request(const T& request) {
  if constexpr (requires { request.range; }) {
    return (request.range);
  } else {
    return KeyRange{request.key, {}};
  }
}

}  // namespace capstan
