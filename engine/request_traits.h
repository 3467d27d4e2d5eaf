// The request traits (core/api/traits.h) that depend on the fields of a request.
#pragma once

#include "core/api/request.h"

namespace capstan {

// True if the request can change state. A transaction counts if either branch can.
bool is_write(const RequestBody& body);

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
